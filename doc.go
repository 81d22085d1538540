// Package seaworthy is the root of a Raft consensus library with a deterministic simulation tester and a replicated
// key-value store. It contains no code.
//
// # Where to start
//
// To test a state machine under fault injection, copy simtest/example/lock_test.go and call simtest.Seeds. To run a
// state machine as a replicated service, call server.Start. To use the key-value store, run cmd/kvd and connect with
// package client. The manual is in the docs directory.
//
// # Packages for users
//
//   - [github.com/seaworthy-raft/seaworthy/simtest] runs simulated clusters from go test.
//   - [github.com/seaworthy-raft/seaworthy/sim] is the simulator, and defines workloads and scenarios.
//   - [github.com/seaworthy-raft/seaworthy/server] runs a replica of any state machine on real sockets and disks.
//   - [github.com/seaworthy-raft/seaworthy/server/multiraft] runs many Raft groups in one process.
//   - [github.com/seaworthy-raft/seaworthy/replica] defines the state machine, and a replica for your own runtime.
//   - [github.com/seaworthy-raft/seaworthy/core] is the Raft protocol alone, without I/O, clocks or goroutines.
//   - [github.com/seaworthy-raft/seaworthy/wal] is the write-ahead log, a storage for package replica.
//   - [github.com/seaworthy-raft/seaworthy/kv] is the key-value state machine.
//   - [github.com/seaworthy-raft/seaworthy/client] is the Go client of the key-value store.
//
// The other packages are components and tools. You need one only where the documentation of these nine refers to it,
// such as package linearizability for a workload's model.
package seaworthy
