// Package progsim runs unchanged Go programs on simulated machines, with faults, from a seed.
//
// The programs use goroutines, net.Listen, net.Dial, net/http, TLS, time and crypto/rand as they are. Time and TCP are
// simulated, and all other sockets are refused. Each seed draws its own mix of partitions, delays, stalls, resets, kills,
// restarts, freezes, slow syncs and pauses of single goroutines, and repeats exactly.
//
// Files are real, and power loss is not simulated. Machines share package variables. cgo, UDP and goroutines started in
// init are outside the simulation.
//
// A test calls [Run], and go test runs it. "simrun program" hunts, replays and shrinks; see docs/simulating-programs.md.
package progsim
