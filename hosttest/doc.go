// Package hosttest checks that a host of package core or replica keeps its contract: that it stores what the core asks
// for, acknowledges nothing before the sync, applies each command once, and gives clients true answers.
//
// A test creates one [Cluster] for each Raft group, and gives each start of a replica its own [Process]. The host tells
// that Process what it does. The checker steps a second core with copies of the inputs, so it knows every core.Ready
// without wrapping anything, and it reports a mistake when the host makes it, not when a fault exposes it.
//
//	call                       when
//	Start, Input               before core.New, and before each Step; package replica calls both on its Recorder
//	Sent                       before a message leaves
//	Synced                     after each sync, before anything that waits for it
//	Applied, Restored, Ran     after the state machine has changed
//	Arrived                    when a client's read arrives at a host of package core
//	Answered, Refused, Read    before a client gets its answer; a host of package replica calls Replied instead
//
// Only the first row is required. Each further row enables more rules, [Cluster.Checked] says what a test has
// verified, and [Cluster.Unseen] what it has left out. A nil Process does nothing, so the calls can stay in production code.
//
// All replicas must run in one operating system process, either in an ordinary test or under package progsim. All
// methods are safe for concurrent use. docs/testing-your-host.md has the rules and their limits.
package hosttest
