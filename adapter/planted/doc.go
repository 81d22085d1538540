// Package planted has no code. Its tests plant bugs in state machines, at least one for each interface, and check that
// each bug is found with the defaults, named correctly and shrunk.
package planted
