// Package replica runs one replica of a replicated state machine. It connects the Raft core (package core) to a
// [Storage] and a [StateMachine], and enforces the order that safety requires: persist, then acknowledge, and apply
// only what is committed. It also matches replies to proposals, serves linearizable reads, and takes and restores
// snapshots.
//
// A [Replica] has no goroutines, clock, files or connections. A [Host] supplies them: package server is the host for
// production, and package sim is the host for deterministic simulation. Most applications implement only StateMachine
// and use those two packages. To write your own host, start with the example and docs/reference/replica-and-core.md.
//
// # Driving a replica
//
// A Replica is not safe for concurrent use. The host calls its methods one at a time:
//
//	Tick        time has passed
//	Receive     a message has arrived from a peer
//	Propose     a client has submitted a command
//	Read        a client has submitted a query
//	Completed   writes have become durable
//	Applied     a task has run on the state machine
//
// During these calls, and never before [New] has returned, the Replica calls back into its Host:
//
//	Send        send a message to a peer
//	Submit      queue a write for the storage
//	Apply       queue a task for the state machine
//	Answer      deliver the outcome of a proposal or read
//
// # Resource limits
//
// Pending proposals are entries in the core's log, so core.Limits.UnappliedBytes bounds their size and, because each
// entry has a fixed overhead, their number. At most core.Limits.Reads reads are pending, and their queries total at
// most core.Limits.UnappliedBytes. The host holds at most one batch of entries (see Options.CheckpointTicks), one batch
// of queries and one local snapshot at a time. Queued writes have no limit of their own: a follower with a stalled disk
// stops acknowledging, and the leader's flow control then stops sending.
//
// Snapshots bound the log. In memory and on disk, it holds the entries since the latest snapshot and
// core.Limits.TrailingBytes of earlier ones. While a snapshot is being saved, or saves are failing, the log grows with
// each commit, but nothing else does. Host.SaveFailed reports each failure, and the state machine's snapshot is
// released immediately. With Options.Fetches, a [Retention] bounds the log in memory, however rare snapshots are.
//
// # Source files
//
// In an order for reading, first the interfaces:
//
//	host.go task.go             the Host interface, and tasks for the state machine
//	statemachine.go entries.go  the StateMachine interface, and its optional extensions
//	storage.go                  the Storage interface, and recovery at startup
//
// The path of a request:
//
//	replica.go                  the Replica and its methods
//	perform.go                  handling a core.Ready in the right order
//	pending.go                  pending proposals
//	reads.go                    pending reads
//
// Snapshots, and the size of the log:
//
//	snapshot.go                 taking, restoring and releasing snapshots
//	planner.go                  when to take a snapshot, and whether it has data
//	backoff.go                  the delays after a failed save and after an unreadable snapshot
//	persistent.go anchor.go     state machines with their own disk, and the history that they belong to
//	fetch.go                    evicting entries from memory, and reading them back
//
// Features that can be read separately:
//
//	time.go time_records.go     entries that a leader appends to advance log time, and to keep it across restarts
//	version.go                  cluster versions, which select how commands behave
//	resync.go panic.go          finding and replacing a wrong state, and naming the entry of a panic
//	rescue.go                   recovering from permanent loss of quorum
//
// Support:
//
//	order.go sum.go             helpers for Storage implementations
//	memory.go memory_clone.go   an in-memory Storage that simulates power loss
//	invariants.go               consistency checks for tests
//	ring.go                     a queue that reuses its memory
package replica
