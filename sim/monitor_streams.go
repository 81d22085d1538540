package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks when a leader begins and ends its snapshot transfers (propertySnapshotProgress). Here a transfer is always
// that of a snapshot, and the leader's record of one is Progress.Stream. monitor_streams_chunks.go checks the sender in between,
// and monitor_streams_incoming.go the receiver.
//
// The snapshots of a simulation are small, so a transfer that begins late or starts over still completes, and no other check
// would notice. A real snapshot that starts over whenever the leader takes a newer one may never arrive.
//
// After each turn of a leader, which is its work for one event, the monitor compares the leader's view of each peer with that
// after the previous turn. T is the minimum election timeout, and H the heartbeat interval.
//
//	checkBeginsInTime      A peer that responds and needs a snapshot waits for it no longer than H, until the next heartbeat.
//	checkEndHasCause       A transfer ends, or changes to another snapshot, only for a cause.
//	checkSilentPeerFreed   A transfer ends once its peer has been silent for 2 T, so that a dead peer pins no snapshot.
//	checkReplacementBegun  A leader that cannot read its snapshot appends the entry that it needs to take another.
//	checkSnapshotNeeded    Once all faults are over, no snapshot is sent to a peer that entries would serve (propertyCalm).
//
// For example, let T be 10 ticks and H 2. At tick 100 the leader compacts its log up to entry 80, while a peer needs entry 50.
// From tick 103 on, it is a violation if the transfer of snapshot 80 has not begun. If the leader then takes snapshot 90, it
// must continue to send snapshot 80. If the peer responds for the last time at tick 105, the transfer must end by tick 125.
//
// A run may shorten its timeouts. Each bound uses the value that favors the leader: the scenario's initial, longer one for what
// the leader must do, and electionTicksMin for what it may do.

// snapshotTransferCheck checks those rules for one process. All times are ticks of its host's clock.
type snapshotTransferCheck struct {
	host *host

	// unreadableUpTo is the highest index of a snapshot of which a chunk could not be read, or zero. It is never cleared, so it
	// still explains the end of a transfer when the replica has already replaced that snapshot.
	unreadableUpTo core.Index

	// The other fields describe the leadership of term; see enterTerm.
	term     core.Term
	peers    []peerTransfer // by replica ID - 1
	previous leaderTurn
}

// leaderTurn is the leader's state at the end of a turn.
type leaderTurn struct {
	tick        uint64
	snapshot    core.Index // the index of its latest snapshot
	firstStored core.Index // the first entry that it can send; a peer that needs an earlier one needs a snapshot

	// mayKeepOlder is set if a peer was receiving a snapshot older than the latest at the end of this turn, or of an earlier
	// turn in the same tick. The leader keeps that snapshot, which limits what else it can keep; see displacedByNewSnapshot.
	//
	// Only this turn matters under the current rules, by which a leader releases a snapshot that has no receiver before it
	// adopts a new one. Counting the earlier turns is a tolerance, which makes the check weaker for the rest of that tick.
	mayKeepOlder bool
}

// snapshotUseless reports whether the leader cannot send the entries that follow its latest snapshot, as after a failed read.
// A peer could not continue from that snapshot, so it must wait for the next.
func (t *leaderTurn) snapshotUseless() bool { return t.snapshot+1 < t.firstStored }

// peerTransfer is what the monitor remembers about one peer.
type peerTransfer struct {
	// These are from the leader's view of the peer at the end of the previous turn.
	inProgress  bool
	snapshot    core.EntryID // the snapshot that was being sent
	boot        core.Boot    // changes when the peer restarts
	silentTicks uint64

	// neededSince is the tick since which the peer has been entitled to a transfer, without having one.
	neededSince optionalTick
	// The latest chunk that the peer was sent is of chunkSnapshot, and begins at chunkOffset.
	chunkSnapshot core.EntryID
	chunkOffset   uint64
}

// pastFirstChunk reports whether the latest chunk was of the snapshot that was being sent, and not its first.
func (t *peerTransfer) pastFirstChunk() bool {
	return t.chunkSnapshot == t.snapshot && t.chunkOffset > 0
}

// silentTimeoutsMax is after how many election timeouts without a response a leader gives up a transfer.
const silentTimeoutsMax = 2

// enterTerm forgets the previous leadership, if term is another one.
func (st *snapshotTransferCheck) enterTerm(term core.Term) {
	if st.term == term {
		return
	}
	st.term = term
	st.peers = make([]peerTransfer, len(st.host.w.hosts))
	st.previous = leaderTurn{tick: st.host.clock.Delivered}
}

// wasInProgress reports whether the leader of term had a transfer to the peer at the end of its previous turn.
func (st *snapshotTransferCheck) wasInProgress(term core.Term, peer core.ReplicaID) bool {
	return st.term == term && st.peers[peer-1].inProgress
}

// noteUnreadable records that a chunk of the snapshot up to index could not be read.
func (st *snapshotTransferCheck) noteUnreadable(index core.Index) {
	st.unreadableUpTo = max(st.unreadableUpTo, index)
}

// mayBeUnreadable reports whether a read may have failed in the snapshot up to index. The monitor remembers only the highest such
// index, so it cannot rule that out for any earlier snapshot.
func (st *snapshotTransferCheck) mayBeUnreadable(index core.Index) bool {
	return st.unreadableUpTo != 0 && index <= st.unreadableUpTo
}

// noteChunkSent is called when the leader sends the chunk m. backToNormal is true once all faults and their effects are over.
func (st *snapshotTransferCheck) noteChunkSent(m *core.Message, backToNormal bool) {
	st.enterTerm(m.Term)
	transfer := &st.peers[m.To-1]
	if backToNormal && !transfer.inProgress {
		st.checkSnapshotNeeded(&st.host.w.hosts[m.To-1])
	}

	transfer.chunkSnapshot = m.InstallSnapshot.Snapshot.EntryID
	transfer.chunkOffset = m.InstallSnapshot.Offset
}

// checkSnapshotNeeded is called when a transfer begins after the faults. No message is lost then, so the leader knows where the
// peer's log ends.
func (st *snapshotTransferCheck) checkSnapshotNeeded(peer *host) {
	h := st.host
	down := peer.replica == nil
	wipedOrRolledBack := peer.lost
	if down || wipedOrRolledBack {
		// The peer's log may not end where the leader has last seen it end.
		h.w.excuse(exempt.SnapshotForAbsentPeer)
		return
	}

	peerLast, firstStored := peer.replica.Core().Status().Last.Index, h.replica.Core().FirstStored()
	if peerLast+1 >= firstStored {
		h.w.failAt(Liveness, h.index, propertyCalm, fmt.Sprintf(
			"it sends a snapshot to replica %d, whose log ends at %d, although it has the entries from %d on",
			peer.id, peerLast, firstStored))
	}
}

// afterTurn is called at the end of each turn of the leader of term.
func (st *snapshotTransferCheck) afterTurn(term core.Term) {
	st.enterTerm(term)
	raft := st.host.replica.Core()
	var status core.Status
	raft.ReadStatus(&status)
	st.checkReplacementBegun(&status)

	turn := leaderTurn{tick: st.host.clock.Delivered, snapshot: status.Snapshot.Index, firstStored: raft.FirstStored()}
	if turn.tick == st.previous.tick {
		turn.mayKeepOlder = st.previous.mayKeepOlder
	}

	raft.Peers(func(p *core.Progress) {
		transfer, inProgress := &st.peers[p.ID-1], p.State == core.ProgressSnapshot
		if transfer.inProgress && (!inProgress || p.Stream.ID != transfer.snapshot) {
			st.checkEndHasCause(p, &turn)
		}
		st.checkSilentPeerFreed(p)
		st.checkBeginsInTime(p, &turn)

		transfer.inProgress = inProgress
		transfer.snapshot = p.Stream.ID
		transfer.boot = p.Boot
		transfer.silentTicks = uint64(p.QuietTicks)
		if inProgress && p.Stream.ID.Index < turn.snapshot {
			turn.mayKeepOlder = true
		}
	})

	st.previous = turn
}

// longestSilence returns for how many ticks a peer had been silent once this turn's ticks were delivered. They come first in a
// turn, so the leader may have acted on that silence even if a response has ended it later in the turn.
func (st *snapshotTransferCheck) longestSilence(peer core.ReplicaID, turn *leaderTurn) uint64 {
	return st.peers[peer-1].silentTicks + (turn.tick - st.previous.tick)
}

// checkBeginsInTime checks that the peer p has not been entitled to a transfer for more than H without having one.
func (st *snapshotTransferCheck) checkBeginsInTime(p *core.Progress, turn *leaderTurn) {
	h, transfer := st.host, &st.peers[p.ID-1]

	needsSnapshot := p.ID != h.id && p.Next < turn.firstStored
	// A leader sends no snapshot to a peer that has been silent for T, or that it has marked as Lost, with a wiped disk.
	mayGetOne := st.longestSilence(p.ID, turn) < h.electionTicksMin() && !p.Lost && !turn.snapshotUseless()
	if !needsSnapshot || !mayGetOne || p.State == core.ProgressSnapshot {
		transfer.neededSince = optionalTick{}
		return
	}

	if !transfer.neededSince.set {
		transfer.neededSince = tickAt(turn.tick)
	}
	if waited := turn.tick - transfer.neededSince.tick; waited > uint64(h.w.scenario.HeartbeatTicks) {
		h.fail(propertySnapshotProgress,
			"replica %d responds, and has needed a snapshot for %d ticks, but is sent none", p.ID, waited)
	}
}

// checkEndHasCause is called when the transfer that the peer p had after the previous turn has ended, or has been replaced by
// that of another snapshot.
func (st *snapshotTransferCheck) checkEndHasCause(p *core.Progress, turn *leaderTurn) {
	h, ended := st.host, &st.peers[p.ID-1]
	replaced := p.State == core.ProgressSnapshot

	switch {
	case p.Match >= ended.snapshot.Index:
		// The peer has all that the snapshot covers.

	case p.Match >= min(turn.firstStored, st.previous.firstStored)-1:
		// The peer can continue with entries. The previous turn's value counts too, because the read of those entries may have
		// failed later in this turn. The subtraction cannot wrap: the previous turn left a transfer, so it set its value.

	case p.Lost || p.Boot != ended.boot:
		// The leader has learned that the peer's disk was wiped or that it has restarted, so the chunks that it had are gone.

	case st.longestSilence(p.ID, turn) >= silentTimeoutsMax*h.electionTicksMin():
		// The peer may be dead.

	case turn.snapshotUseless():
		// The peer must wait for the next snapshot.

	case replaced && st.displacedByNewSnapshot(ended.snapshot.Index, turn):
		// The leader has had to release the snapshot.

	case st.mayBeUnreadable(ended.snapshot.Index):
		h.w.excuse(exempt.SnapshotUnreadable)

	case replaced && h.machineDisk != nil && !ended.pastFirstChunk():
		// A state machine with its own disk takes markers, which are snapshots without data. The transfer of a marker only waits
		// for a snapshot with data to replace it. The monitor cannot tell that from one that is still at its first chunk.
		h.w.excuse(exempt.MarkerReplaced)

	default:
		h.fail(propertySnapshotProgress,
			"it gives up sending the snapshot up to %v to replica %d, which responds and still needs it", ended.snapshot, p.ID)
	}
}

// displacedByNewSnapshot reports whether the leader has had to release the snapshot up to index in this turn. It keeps at most
// two: the latest, and an older one that a peer is receiving. If one peer receives snapshot 80 and another snapshot 90 when the
// leader takes snapshot 100, then 80 stays, and the second peer starts over with 100.
func (st *snapshotTransferCheck) displacedByNewSnapshot(index core.Index, turn *leaderTurn) bool {
	wasLatest := index == st.previous.snapshot
	tookNewer := turn.snapshot > st.previous.snapshot
	return wasLatest && tookNewer && st.previous.mayKeepOlder
}

// checkSilentPeerFreed checks that the peer p has no transfer if it has been silent for 2 T.
func (st *snapshotTransferCheck) checkSilentPeerFreed(p *core.Progress) {
	silentTicksMax := silentTimeoutsMax * uint64(st.host.w.scenario.ElectionTicks)
	if p.State == core.ProgressSnapshot && uint64(p.QuietTicks) >= silentTicksMax {
		st.host.fail(propertySnapshotProgress,
			"it still keeps a snapshot and the log after it for replica %d, which has been silent for %d ticks",
			p.ID, p.QuietTicks)
	}
}

// checkReplacementBegun checks that the log of a leader extends beyond its latest snapshot, if that is unreadable. Storage
// accepts only a later snapshot in its place, so an idle leader must append a no-op. It need not while it hands its leadership
// to a successor, because it appends nothing then.
func (st *snapshotTransferCheck) checkReplacementBegun(status *core.Status) {
	logEndsAtSnapshot := status.Last == status.Snapshot
	hasSuccessor := status.Successor != 0
	if st.host.latestSnapshotUnreadable() && logEndsAtSnapshot && !hasSuccessor {
		st.host.fail(propertySnapshotProgress,
			"it cannot read its snapshot up to %v, and appends no entry for the next", status.Snapshot)
	}
}
