// Package nemesis is a Jepsen-style test of real kvd processes. [Run] starts a cluster, injects faults while clients
// write and read, and checks that their history is linearizable. [List] describes the faults. [Cluster], [Links] and
// [Workload] are its parts, for tests that schedule their own faults.
//
// The simulator finds more bugs, and faster. This package covers what the simulator leaves out: real sockets, files,
// clocks and scheduling.
package nemesis
