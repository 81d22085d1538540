// Package backpressure bounds the work in a leader's log by the time that the state machine, the disks and the links
// will need for it.
//
// A [Meter] estimates what a command and a batch cost. From those two estimates, and from the [Pauses] between commits, a
// [Gate] decides which proposals may enter the log now, within a [Window] of uncommitted bytes. The others wait in the
// leader's queue, where they can still be refused without effect.
//
// The leader decides, because it owns that queue; a forwarded call carries its remaining time. A command enters the log if
// all of these hold:
//
//  1. The work ahead of it for the state machine is below backlogMax, plus the longest recent pause between commits, plus
//     an allowance for the overhead of batches.
//  2. The window has room. It applies only for a while after a slow commit or a change of leader.
//  3. Its caller has time for the commit, and for a multiple of the work ahead of it.
//
// A caller is light if its replica has no other proposal queued, and has used less than its share of the log. It needs less
// time to spare, and the gate keeps the work in the log short enough for its next call. The smaller batches slow a bulk
// load if each batch is expensive.
//
// These bounds hide the lag of a slow leader, so package fitness compares the utilization of the state machines instead.
// Followers report theirs separately from the core's flag Unfit, because a busy follower must still accept an operator's
// transfer.
package backpressure
