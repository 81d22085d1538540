// Package seaworthy is the root of a Raft consensus library with a deterministic simulation tester, and of a replicated
// key-value store that is built on it. It contains no code. The manual is in the directory docs.
//
// # Test your state machine
//
// A constructor and a command generator are enough. The test runs them in simulated clusters with partitions, crashes,
// power loss and disk corruption, and every failure replays exactly.
//
//   - [github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest] tests an unchanged FSM of hashicorp/raft.
//   - [github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest] tests an unchanged state machine of dragonboat.
//   - [github.com/seaworthy-raft/seaworthy/simtest] does the same for seaworthy's own interface; start with Machine.
//   - [github.com/seaworthy-raft/seaworthy/progsim] simulates a whole program that uses any Raft library.
//   - [github.com/seaworthy-raft/seaworthy/sim] is the simulator, and defines workloads and scenarios.
//
// # Run it as a service
//
// Start with the first of these packages. The others give you more control, and leave more to you.
//
//   - [github.com/seaworthy-raft/seaworthy/service] makes a Go type a replicated server with a typed client.
//   - [github.com/seaworthy-raft/seaworthy/server] runs a replica of any state machine on real sockets and disks.
//   - [github.com/seaworthy-raft/seaworthy/server/multiraft] runs many Raft groups in one process.
//   - [github.com/seaworthy-raft/seaworthy/replica] defines the state machine, and a replica for your own runtime.
//   - [github.com/seaworthy-raft/seaworthy/wal] is the write-ahead log, a storage for package replica.
//   - [github.com/seaworthy-raft/seaworthy/core] is the Raft protocol alone, without I/O, clocks or goroutines.
//
// # Use the key-value store
//
// The program cmd/kvd is a linearizable store with transactions, TTLs, watches and locks, for HTTP and Redis clients.
//
//   - [github.com/seaworthy-raft/seaworthy/client] is its Go client.
//   - [github.com/seaworthy-raft/seaworthy/kv] is its state machine.
//
// The other packages are components and tools. You need one only where the documentation of these refers to it, such as
// package linearizability for a workload's model.
package seaworthy
