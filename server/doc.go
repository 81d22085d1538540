// Package server runs one Raft replica of your state machine, with a write-ahead log on disk, TCP connections to its
// peers, and a real clock. It is the counterpart of raft.NewRaft in hashicorp/raft, with the log store, snapshot store
// and transport built in.
//
// Implement [replica.StateMachine], and call [Start] in each process with the same [Config].Founding members. The
// package example has the code of such a process, and docs/embedding.md is the guide. Package servertest starts a cluster
// for your tests. If your nodes have names instead of permanent IDs, package named chooses the IDs, and lets a name return
// after a removal or a wipe.
//
// # Writes and reads
//
// [Server.Submit] replicates a command from any replica, and returns the reply once the leader has applied it; a
// follower may apply it later. [Server.Propose] does the same, but only on the leader. [Server.SubmitRead] runs a query
// on any replica, at the consistency [Level] that you choose. Like Submit, it waits for a leader; [Server.Read] does not.
// [Server.Await] waits until the state satisfies a condition.
//
// A write has one of three outcomes:
//
//   - No error: the command was committed, and applied on the leader.
//   - [ErrUnknown]: the command may or may not be applied, now or later. Retry it only if it is idempotent, or if your
//     state machine detects duplicates, as package kv does with sessions.
//   - Any other error, such as [ErrNotLeader] or [ErrBusy]: the command had no effect and is safe to retry.
//
// # Operations
//
// [Server.AddVoter] and [Server.RemoveMember] change the membership, and [Server.SubmitTransfer] transfers leadership.
// [Server.Backup] and [Restore] copy the state into a new cluster, and [Rescue] recovers from permanent loss of quorum.
// [Server.Status], [Server.Events] and [Server.Measures] are for monitoring. Stop a replica with [Server.Shutdown], and watch
// [Server.Done] to learn when it has failed. Package serverkit adds mutual TLS, metrics, and the routes that kvctl uses.
//
// Replicas compare their states while they run; see [Divergence] and [Server.Repair]. To change a state machine's
// behaviour in a running cluster, implement [replica.Versioned].
//
// # Concurrency
//
// All methods of Server are safe for concurrent use. An event loop owns the replica and never waits for the disk, a
// peer or the state machine. Each iteration takes everything that has arrived, steps the replica, and hands the
// resulting work to other goroutines. Batching is therefore automatic: the busier a replica is, the more commands share
// an fsync and a network write. [Server.ProposeAsync], [Server.ProposeBatch] and [Server.ReadAsync] keep many requests
// in flight without a goroutine for each.
//
// # Backpressure
//
// The leader bounds the work in its log to what its state machine, which it measures, can do in a fraction of a second. Further
// commands wait in its queue, as they do while the log is full, and the callers at each replica get an equal share. A command
// that could probably not be answered before its deadline lets the others pass, and gets ErrBusy. That is an estimate, so a few
// calls can still end in ErrUnknown. A leader whose state machine is saturated yields if a majority of the voters is faster.
//
// Every queue is also bounded in size:
//
//	queue               limit                                       beyond the limit
//	proposals           core.Limits.UnappliedBytes queued for the   ErrBusy
//	                    event loop, and as much again in the log
//	waiting changes     256, including transfers                    ErrBusy
//	forwarded requests  core.Limits.UnappliedBytes in flight        ErrBusy
//	forwarded replies   64 MiB per follower                         ErrUnknown
//	log in memory       Config.LogMemoryBytes                       proposals wait, then ErrBusy
//	stale reads, State  32 MiB                                      ErrBusy
//	other reads         core.Limits.Reads, and 32 MiB in the inbox  ErrBusy
//	inbound messages    32 MiB                                      connections are not read
//	outbound messages   per peer, 16 MiB plus the messages of one   messages are dropped
//	                    iteration of the event loop
//	inbound handshakes  256, each limited to 5 s and 17 KiB         connections are closed
package server
