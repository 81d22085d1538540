package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// This file checks a replica's reports (core.Event) about failing disks, as part of PropertyTrueEvents. An operator replaces
// hardware because of them, so a false report is costly, and a repeated one looks like a second failure. The rules are:
//
//   - A replica reports its own disk as stalled only if nothing has become durable for an election timeout. It repeats that
//     at most once in each timeout, unless the run changes the timeout or the threshold for a stall. The report is never
//     required, because that threshold depends on the replica's measurements, and may be up to ten timeouts.
//   - A leader reports a peer's disk if, and only if, its record of the peer (core.Progress) says that it has failed.
//     Lost means that the disk was wiped or rolled back, and is reported once in a term. Missing means that corruption has
//     destroyed entries. That can happen again at each start (boot) of the peer, so it is reported once for each term and boot.
//
// For example, let the election timeout be 10 ticks, and let a write become durable at tick 50. The replica may report a
// stall from tick 60 on. If it does so at tick 65, another report at tick 66 is a repetition.

// stallReports is what the checker needs to judge an EventDiskStalled of one process. All ticks are the replica's.
type stallReports struct {
	// previousEventAt is the tick at which the previous event ended. checkAfterEvent sets it.
	previousEventAt uint64
	// durableAt is the earliest tick at which the latest write can have become durable. It begins as the tick of the start.
	durableAt uint64

	// reported is set from the report of a stall, at the tick reportedAt, until something becomes durable or the host
	// changes the replica's threshold for a stall (OnPatience).
	reported   bool
	reportedAt uint64
}

// noteDurable records whether an entry, a term or a vote has become durable between the statuses old and st.
func (s *stallReports) noteDurable(old, st *core.Status) {
	if st.Persisted > old.Persisted || st.DurableTerm != old.DurableTerm || st.DurableVote != old.DurableVote {
		// An event may deliver many ticks, and the checker does not know how many of them preceded the write. It assumes
		// none, so that it never rejects a true report.
		s.durableAt = s.previousEventAt
		s.reported = false
	}
}

// checkStallReport checks that nothing has become durable at replica i for an election timeout, and that it has not reported
// the same stall within that time.
func (c *Checker) checkStallReport(i int, e core.Event) *violation {
	s, now := &c.replicas[i].reports.stall, c.view.Ticks(i)
	shortest, longest := c.view.ElectionTicks()

	if now-s.durableAt < uint64(shortest) {
		return c.falseReport(i, e, "something has become durable less than an election timeout ago")
	}

	// A report after a whole timeout is no repetition: the disk may have completed a write that noteDurable does not count,
	// such as the installation of a snapshot, and then stalled again.
	if s.reported && now-s.reportedAt < uint64(shortest) {
		if shortest == longest {
			return c.falseReport(i, e, "it has reported that before, and nothing has become durable since")
		}
		// This run changes the timeout. A longer one raises the threshold, so the same stall may cross it again.
		c.excuse(exempt.RepeatedStallReport) // this only counts the exemption; the report is recorded below
	}

	s.reported = true
	s.reportedAt = now
	return nil
}

// peerDiskReports is what a leader has reported about the disks of its peers in one term.
type peerDiskReports struct {
	term core.Term
	// lost is the bit set, by position, of the peers for which it has reported EventDiskLost.
	lost uint64
	// missingBoot is, by position, the Progress.MissingBoot for which it has last reported EventEntriesMissing, or zero.
	missingBoot []core.Boot

	// checkDue is set by observePeer if it has found a peer that is Lost or Missing in the current event. Only some
	// observations examine the peers, so the checker may notice an omitted report some events late.
	checkDue bool
}

// peerDiskReportsOfTerm returns the reports of leader i in its current term. A new leader knows nothing of its peers' disks,
// so it reports their failures again.
func (c *Checker) peerDiskReportsOfTerm(i int) *peerDiskReports {
	r := &c.replicas[i]
	t := &r.reports.peerDisks
	if t.term != r.st.Term {
		t.term = r.st.Term
		t.lost = 0
		t.missingBoot = make([]core.Boot, len(c.replicas))
	}
	return t
}

// checkPeerDiskReport checks an EventDiskLost or EventEntriesMissing of replica i, which has led its current term.
func (c *Checker) checkPeerDiskReport(i int, e core.Event) *violation {
	r, k := &c.replicas[i], c.position(e.Replica)

	// It has stepped down in this event, and so has dropped the records that would confirm the report.
	if r.st.Role != core.RoleLeader {
		return c.excuse(exempt.ReportAfterStepDown)
	}

	var peer core.Progress // it stays zero unless e is about a peer of the leader that has a position k
	r.core.Peers(func(p *core.Progress) {
		if p.ID == e.Replica && k >= 0 {
			peer = *p
		}
	})
	t := c.peerDiskReportsOfTerm(i)

	switch {
	case e.Kind == core.EventDiskLost && peer.Lost:
		if t.lost>>k&1 != 0 {
			return c.falseReport(i, e, "it has reported that before, in this term")
		}
		t.lost |= 1 << k
		return nil

	case e.Kind == core.EventEntriesMissing && peer.Missing:
		if t.missingBoot[k] == peer.MissingBoot {
			return c.falseReport(i, e, "it has reported that before, and that replica has not started again since")
		}
		t.missingBoot[k] = peer.MissingBoot
		return nil

	case !spec.Has(c.configuration(i), e.Replica):
		// The peer is no member, so the leader may have dropped its record in the event of the report.
		return c.excuse(exempt.ReportAboutRemovedPeer)

	default:
		return c.falseReport(i, e, "it does not treat that replica so")
	}
}

// checkPeerDisksReported checks, at the end of an event, that leader i has reported each peer that is Lost or Missing.
func (c *Checker) checkPeerDisksReported(i int) *violation {
	r := &c.replicas[i]
	due := r.reports.peerDisks.checkDue
	r.reports.peerDisks.checkDue = false
	if !due || r.st.Role != core.RoleLeader {
		return nil
	}

	t := c.peerDiskReportsOfTerm(i)
	unreported := core.ReplicaID(0)
	r.core.Peers(func(p *core.Progress) {
		k := c.position(p.ID)
		lostUnreported := p.Lost && t.lost>>k&1 == 0
		missingUnreported := p.Missing && t.missingBoot[k] != p.MissingBoot
		if lostUnreported || missingUnreported {
			unreported = p.ID
		}
	})

	if unreported != 0 {
		return c.violation(i, PropertyTrueEvents,
			"it knows that the disk of replica %d has lost something, but has not reported it", unreported)
	}
	return nil
}
