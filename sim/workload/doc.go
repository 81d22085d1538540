// Package workload defines what you implement to run your own state machine in the simulator.
//
// A [Workload] supplies three things: the state machine under test, a [Caller] that generates the operations of each
// client, and a sequential model against which the simulator checks the clients' history for linearizability.
// Callers take every random decision from [Choices], so that a seed determines the run.
//
// The other interfaces are optional. Implement [Listener] in a Caller to see the replies. Implement [Sessions], and
// preferably [Revisions], in a Workload whose state machine deduplicates retried commands. Implement [Invariants]
// to check properties of your own after every event.
//
// Pass the workload in sim.Options.Workload, or to simtest. Package sim has aliases for the names of this package.
package workload
