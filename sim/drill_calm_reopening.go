package sim

import "github.com/seaworthy-raft/seaworthy/core"

// A leader limits the appends that it has in flight to a follower by a window, in messages and in bytes. When appends are lost,
// it withholds a part of that window from use, and acknowledgements give it back. A leader that never gave it back would still
// be correct, but slower after every loss. This file checks that the window reopens, as a part of propertyCalm, in the last
// phase of a run, which has no faults.
//
// The outcome that matters is that the whole window reopens, but for a large one that takes more writes than a run has. So the
// check bounds the rate instead: each acknowledged entry gives back at least one message, and at least the bytes of an empty
// entry, until nothing is withheld. Any window then reopens after a bounded number of writes.
//
// For example, 5 messages are withheld before a write. Once the follower has acknowledged that entry, at most 4 may be. If none
// was withheld before, none may be afterwards.
//
// The comparison does not apply to every write and follower, so a run may check no window.

// A windowCheck compares a leader's windows before and after one write.
type windowCheck struct {
	d      *driller
	leader *host
	raft   *core.Raft // the leader's core, which remains readable even if its process ends during the write
	// These are from before the write: the end of the leader's log, and its view of each replica, by position.
	lastBefore  core.EntryID
	peersBefore []core.Progress
}

// observeWindows records the leader's windows before a write.
func (d *driller) observeWindows(leader *host) *windowCheck {
	raft := leader.replica.Core()
	return &windowCheck{d: d, leader: leader, raft: raft, lastBefore: raft.Status().Last, peersBefore: d.peersOf(raft)}
}

// checkReopening is called when the write has been applied. It checks the window of each follower that has acknowledged it.
func (c *windowCheck) checkReopening() {
	// The comparison needs one leader's term, and no entry but that of the write.
	last := c.raft.Status().Last
	if last.Term != c.lastBefore.Term || last.Index != c.lastBefore.Index+1 {
		return
	}

	peers := c.d.peersOf(c.raft)
	for i := range peers {
		c.checkPeer(&c.peersBefore[i], &peers[i])
	}
}

// checkPeer compares the leader's view of one replica before and after the write.
func (c *windowCheck) checkPeer(before, after *core.Progress) {
	if before.State != core.ProgressReplicate || after.State != core.ProgressReplicate {
		return // the leader uses the window only while it pipelines entries
	}
	if after.Match <= before.Match {
		return // the write was committed without this follower, whose acknowledgement is still to come
	}
	if before.Match < c.lastBefore.Index {
		return // earlier appends were unacknowledged, and the leader may only now have noticed that one was lost before the calm
	}

	withheldMessagesBefore, withheldBytesBefore := before.Window.Withheld()
	emptyEntryBytes := new(core.Entry).Bytes()
	withheldMessagesMax := withheldMessagesBefore - min(withheldMessagesBefore, 1)
	withheldBytesMax := withheldBytesBefore - min(withheldBytesBefore, emptyEntryBytes)

	withheldMessages, withheldBytes := after.Window.Withheld()
	if withheldMessages > withheldMessagesMax || withheldBytes > withheldBytesMax {
		c.d.failCalm(c.leader.index,
			"it withheld %d appends and %d bytes of the window of replica %d, and after an acknowledgement still withholds %d and %d",
			withheldMessagesBefore, withheldBytesBefore, after.ID, withheldMessages, withheldBytes)
	}
}
