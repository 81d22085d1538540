// Package progsim runs unchanged Go programs on simulated machines, with faults, from a seed.
//
// The programs use goroutines, files, packages net and net/http, TLS, signals, time and crypto/rand as they are. Time, TCP
// and UDP are simulated, and all other sockets are refused. Each seed draws its own mix of partitions, delays, stalls,
// resets, kills, restarts, freezes, slow syncs and pauses of single goroutines, and repeats exactly. [World.With] adds
// power loss, disk errors and wrong clocks.
//
// Machines share package variables, except for the singletons of the standard library. cgo, child processes and
// goroutines started in init are outside the simulation.
//
// A test calls [Run], and go test runs it. [CheckStore] is a ready check for key-value stores. "simrun program" hunts,
// replays and shrinks; see docs/simulating-programs.md.
package progsim
