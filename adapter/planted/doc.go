// Package planted has no code. Its tests plant bugs in three state machines, one for each interface, and check that
// each bug is found with the defaults, named correctly and shrunk.
package planted
