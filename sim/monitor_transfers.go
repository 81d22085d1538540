package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// An election hides a transfer that fails, and the next leader hides one that gave up needlessly. So in a Strict
// scenario the monitor checks each step of a transfer, and requires a cause whenever leadership is given up.

// tenure is what a monitor knows of a leader's term.
type tenure struct {
	heard [64]uint64 // by position: 1 + the tick of the last response in this term, or zero
	// stored is the last index that each peer has acknowledged. commit is the commit index, since the tick committedAt.
	stored      [64]core.Index
	commit      core.Index
	committedAt uint64
	asked       core.ReplicaID // the target of the current transfer, once it has been sent TimeoutNow
	// snapshotFailedAt is 1 + the last tick at which a peer reported that it could not store a snapshot, or zero.
	snapshotFailedAt uint64
}

// checkTransferMessage is called after the replica, which was in the state before, has received m. diskWasIdle is true
// if it had no write pending.
func (mon *replicaMonitor) checkTransferMessage(m *core.Message, before *core.SoftState, diskWasIdle bool) {
	switch {
	case m.Kind == core.KindTimeoutNow && m.Term >= before.Term && diskWasIdle:
		mon.checkTakesOver(m)
	case m.Kind == core.KindInstallSnapshotResponse && m.InstallSnapshotResponse.Sent == 0 && m.InstallSnapshotResponse.Match == 0:
		mon.tenure.snapshotFailedAt = 1 + mon.clock.Delivered
	case m.Kind == core.KindAppendEntriesResponse && before.Role == core.RoleLeader && m.Term == before.Term:
		if a := &m.AppendEntriesResponse; !a.Reject {
			mon.tenure.stored[m.From-1] = max(mon.tenure.stored[m.From-1], a.Match)
		}
		from := &mon.w.hosts[m.From-1]
		if from.torn || from.lost {
			mon.w.excuse(exempt.ResponseFromDamagedDisk) // it may precede the loss
			return
		}
		mon.tenure.heard[from.index] = 1 + mon.clock.Delivered
		if m.From == before.Successor && !m.AppendEntriesResponse.Reject {
			mon.checkTargetAsked()
		}
	}
}

// checkTargetAsked checks that a leader has sent TimeoutNow, if it knows that its target has the whole log.
func (mon *replicaMonitor) checkTargetAsked() {
	st := mon.replica.Core().Status()
	if st.Role != core.RoleLeader || st.Successor == 0 || st.Successor == mon.tenure.asked {
		return
	}
	mon.replica.Core().Peers(func(p *progress.Progress) {
		if p.ID == st.Successor && p.Match == st.Last.Index {
			mon.fail(PropertyTransferProgress,
				"it transfers leadership to replica %d, which has its whole log, but sends no TimeoutNow",
				p.ID)
		}
	})
}

// checkTakesOver checks that a voter that is asked to take over campaigns at once, unless something is wrong with it.
func (mon *replicaMonitor) checkTakesOver(m *core.Message) {
	raft := mon.replica.Core()
	st, c := raft.Status(), raft.Configuration()
	term, _, held := raft.Position(m.TimeoutNow.Last.Index)
	if st.Term == m.Term && held && term == m.TimeoutNow.Last.Term && spec.Votes(&c, mon.id) && !mon.resigned &&
		!st.Lost && st.Missing == (core.EntryID{}) && mon.writes.busyTicksMax <= mon.electionTicksMin()/2 {
		mon.fail(PropertyTransferProgress,
			"it is a voter with the leader's whole log and a fast disk, but does not campaign after %v", m)
	}
}

// checkTransferCause is called when a leader reports that it transfers leadership by itself.
func (mon *replicaMonitor) checkTransferCause(to core.ReplicaID) {
	c, busy := mon.replica.Core().Configuration(), mon.writes.busyTicksMax
	if !mon.diskIdle() {
		busy = max(busy, mon.clock.Delivered-mon.writes.busySince)
	}
	if spec.Votes(&c, mon.id) && !mon.resigned && busy < mon.electionTicksMin() &&
		spec.Member(&c, to).Priority <= spec.Member(&c, mon.id).Priority {
		mon.fail(PropertyLeaderKept,
			"it transfers leadership to replica %d unasked, although it is a voter, its disk works, and that replica has no higher priority",
			to)
	}
}

// stuckTimeouts is for how many election timeouts a leader must have committed nothing before it may step down for that.
const stuckTimeouts = 10

// checkTenure is called at the end of each turn, with the replica's new state.
func (mon *replicaMonitor) checkTenure(s *core.SoftState) {
	t := &mon.tenure
	switch {
	case s.Successor == 0:
		t.asked = 0
	case s.Successor != mon.successor:
		mon.checkTargetAsked()
	}
	if mon.role.role != core.RoleLeader || (s.Role == core.RoleLeader && s.Commit != t.commit) {
		t.commit = s.Commit
		t.committedAt = mon.clock.Delivered
	}
	if mon.role.role != core.RoleLeader || s.Role == core.RoleLeader {
		return
	}
	c, now := mon.replica.Core().Configuration(), mon.clock.Delivered
	heard := func(id core.ReplicaID) bool {
		peer, at := &mon.w.hosts[id-1], t.heard[id-1]
		return id == mon.id || (at != 0 && now+1-at < mon.electionTicksMin() && !peer.lost)
	}
	// A leader that has long committed nothing makes way for a quorum of the others.
	others := func(id core.ReplicaID) bool {
		stored := t.stored[id-1]
		return id != mon.id && (!heard(id) || stored > t.commit || (stored < t.commit && mon.mayLackSnapshot()))
	}
	stuck := now-t.committedAt >= stuckTimeouts*mon.electionTicksMin() || t.snapshotFailedAt == 1+now
	switch {
	case s.Term != mon.role.term || mon.resigned || !spec.Votes(&c, mon.id) || !spec.Quorum(&c, heard):
		// It must step down.
	case stuck && spec.Quorum(&c, others):
		mon.w.excuse(exempt.StuckLeader) // the monitor does not know whether another leader would do better
	default:
		mon.fail(PropertyLeaderKept,
			"it stops leading term %d, although a quorum of %s has responded within its election timeout", s.Term,
			votersText(&c))
	}
	clear(t.heard[:])
	clear(t.stored[:])
}

func setText(set uint64) string {
	if set == 0 {
		return "no replica"
	}
	return show.Set(set)
}

func votersText(c *core.Configuration) string {
	if spec.Joint(c) {
		return fmt.Sprintf("the voters %v and the outgoing voters %v", c.Voters, c.Outgoing)
	}
	return fmt.Sprintf("the voters %v", c.Voters)
}
