package sim

import "github.com/seaworthy-raft/seaworthy/core"

// A replica must react to a message in the step that delivers it, with or without faults. If it does not, a heartbeat
// or a client's retry hides the bug, and the cluster is merely slower.

// react passes a message to the replica, and checks its reaction.
func (mon *replicaMonitor) react(m *core.Message) {
	r := mon.replica.Core()
	unconfirmedReads, mustSettleRead, unapplied := 0, false, uint64(0)
	if m.Kind == core.KindReadIndexResponse {
		status := r.Status()
		unconfirmedReads = status.ReadsWaiting
		mustSettleRead = mon.readSteps.mustSettle(m, &status)
	} else if mon.work.busy && len(m.AppendEntries.Entries) > 0 {
		unapplied = mon.unappliedMax()
	}

	err := mon.deliver(m)
	if m.Kind == core.KindReadIndexResponse {
		mon.readWaits.noteResponse(unconfirmedReads)
	}

	switch {
	case mon.replica.Halted() != nil:
	case err != nil:
		mon.w.checker.OnError(mon.index, err)
	case mustSettleRead:
		mon.readSteps.checkResponse(m, unconfirmedReads)
	case unapplied > 0 && r.UnappliedBytes() > unapplied:
		mon.fail(propertyRoom,
			"its state machine is busy, and after %v it holds %d bytes that are not applied; want at most %d",
			m, r.UnappliedBytes(), unapplied)
	case m.Kind == core.KindAppendEntriesResponse && m.AppendEntriesResponse.Reject:
		mon.checkProbes(m)
	}
}

// deliver passes a message to the replica, and shows it to the checks of blocked replicas and of promotions.
func (mon *replicaMonitor) deliver(m *core.Message) error {
	mon.blocked.noteReceived(m)
	if m.Kind != core.KindAppendEntries {
		return mon.replica.Receive(m)
	}

	mon.promotions.beforeAppend(&m.AppendEntries)
	mon.blocked.beforeAppend()
	err := mon.replica.Receive(m)
	mon.blocked.afterAppend()
	mon.promotions.afterAppend()
	return err
}

// unappliedMax returns how many unapplied bytes the replica may hold after an append, or zero if there is no limit. A
// follower with nothing to apply accepts all entries, because they may need its acknowledgement to commit.
func (mon *replicaMonitor) unappliedMax() uint64 {
	r := mon.replica.Core()
	if s := r.Status(); s.Commit <= s.Applied {
		return 0
	}
	return max(r.UnappliedBytes(), r.Settings().Limits.UnappliedBytes)
}

// checkProbes checks that a leader whose append was rejected has sent a probe, if its log still has the next position
// to try.
func (mon *replicaMonitor) checkProbes(m *core.Message) {
	r := mon.replica.Core()
	s := r.Status()
	r.Peers(func(p *core.Progress) {
		if p.ID == m.From && s.Term == m.Term && p.Boot == m.Boot && p.State == core.ProgressProbe && !p.ProbeSent &&
			!p.Lost && p.Next >= s.First {
			mon.fail(propertyPromises, "it has got %v from replica %d, and sends no probe", m, m.From)
		}
	})
}
