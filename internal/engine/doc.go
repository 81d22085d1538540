// Package engine runs real goroutines in simulated time, for package progsim and for the simulation of our own server.
// It has what does not depend on the program: the testing/synctest bubble with its network, the timeline and its hash,
// the scheduling of faults, and the result.
//
// A [Plan] holds what a seed decides before a run. A worker process executes one plan: it calls [Serve], and within
// that [Run]. Package runner builds and starts the workers, and repeats, saves and shrinks their runs.
//
// With the ordinary Go runtime, a seed fixes the plan but not the order of goroutines. Package toolchain builds against
// a patched runtime, with which a run repeats exactly, provided that it has a process to itself.
package engine
