package check

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
)

// A replica reports to its host what an operator would like to know (core.Event). It must report each thing once, by
// the end of the event in which it happened, and must report only what is true. Most reports follow from what the
// checker sees anyway: what a replica knows to be committed, its transfer target, and what its disk has lost. These are
// required. The others, such as a stalled disk, depend on timers and only have to be true.

// reports tracks what a replica has reported since it started, and what it must still report in the current event.
type reports struct {
	expected []core.Event
	// asked is set while the replica receives a request about membership or leadership, with these operations. A
	// transfer that begins now may have been requested.
	asked      bool
	operations []core.Operation
	// ended is the target of a transfer that has ended in this event.
	ended core.ReplicaID

	// seen is its clock at the end of the previous event. Whatever has become durable since may have done so
	// immediately.
	seen uint64
	// movedAt is the earliest tick at which something can last have become durable, and stalledAt the tick at which it
	// reported its disk as stalled. stalled is set if nothing has become durable since that report.
	movedAt, stalledAt uint64
	stalled            bool

	// preferredAt is when it last transferred leadership to preferred, which has a higher priority.
	preferredAt uint64
	preferred   core.ReplicaID

	waits bool // it has reported why it waits

	// As leader of term: the bit set of replicas whose disks it has reported as lost, and by position the boots that it
	// has reported as missing entries. damaged is set once it is seen to treat a peer as either.
	damaged bool
	term    core.Term
	lost    uint64
	missing []core.Boot
}

// expect records that the replica must report this before the event ends.
func (t *reports) expect(kind core.EventKind, about core.ReplicaID) {
	t.expected = append(t.expected, core.Event{Kind: kind, Replica: about})
}

// settle reports whether e was expected, and removes it from the list.
func (t *reports) settle(e core.Event) bool {
	n := slices.Index(t.expected, e)
	if n >= 0 {
		t.expected = slices.Delete(t.expected, n, n+1)
	}
	return n >= 0
}

// expectMembers is called when replica i has learned that more of its log is committed. It must report which learners
// have thereby become voters, and which members were removed.
func (c *Checker) expectMembers(i int, st *core.Status) {
	r := &c.replicas[i]
	for n := len(r.configurations) - 1; n > 0; n-- {
		next := &c.configurations[r.configurations[n]]
		if next.id.Index <= r.st.Commit {
			return
		}
		if next.id.Index > st.Commit {
			continue
		}
		before := &c.configurations[r.configurations[n-1]]
		for _, id := range shared(next.conf.Voters, before.conf.Learners) {
			r.reports.expect(core.EventPromoted, id)
		}
		for k := range c.replicas {
			if before.members&^next.members>>k&1 != 0 {
				r.reports.expect(core.EventRemoved, c.replicas[k].id)
			}
		}
	}
}

// expectOwnRemoval is called when a snapshot is about to replace the whole log of replica i, up to base. If the replica
// considered itself a member and can never be one again, it must report its own removal. If only its addition was lost, it
// may still be added. It cannot report other removals, because those entries are gone.
func (c *Checker) expectOwnRemoval(i int, base core.Index) {
	r := &c.replicas[i]
	n := len(r.configurations) - 1
	for n > 0 && c.configurations[r.configurations[n]].id.Index > r.st.Commit {
		n--
	}
	known := c.configurations[r.configurations[n]].members | c.record(i).members
	committed := &c.configurations[c.committedConfiguration(base)].conf
	if known>>i&1 != 0 && spec.Retired(committed, r.id) {
		r.reports.expect(core.EventRemoved, r.id)
	}
}

// observeReports records what replica i must report about its transfers and its disk.
func (c *Checker) observeReports(i int, st *core.Status) {
	r := &c.replicas[i]
	t, old := &r.reports, &r.st
	if to := old.Successor; to != 0 && st.Successor != to {
		t.ended = to
		if old.Role == core.RoleLeader && st.Role == core.RoleLeader && st.Term == old.Term && !t.asked {
			t.expect(core.EventTransferAborted, to)
		}
	}
	// It may have given up one transfer and begun another to the same replica, or stepped down since.
	if to := st.Successor; to != 0 && (to != old.Successor || r.aborted) && !t.asked && !r.resigning {
		t.expect(core.EventTransfer, to)
	}
	if st.Missing != old.Missing && st.Missing == (core.EntryID{}) {
		t.expect(core.EventEntriesFound, r.id)
	}
	if st.Lost && !old.Lost {
		t.expect(core.EventDiskLost, r.id)
	}
}

// checkEvent checks that a report is true, and not a repetition.
func (c *Checker) checkEvent(i int, e core.Event) *violation {
	r := &c.replicas[i]
	if r.core == nil {
		return c.excuse(exempt.ReportDuringStart) // the checker sees a replica only once it has started
	}
	if v := c.observe(i); v != nil { // it has happened in this very event
		return v
	}
	t, now := &r.reports, c.view.Ticks(i)
	least, most := c.view.ElectionTicks()
	wrong := ""
	switch own := e.Replica == r.id; {
	case t.settle(e):
	case e.Kind == core.EventTransfer && (t.asked || r.resigning) && r.st.Successor == e.Replica:
		c.excuse(exempt.ReportOfRequestedTransfer) // the checker does not know whether the request has begun this transfer
	case e.Kind == core.EventTransferAborted && (t.ended == e.Replica || (r.st.Successor == e.Replica && !r.aborted)):
		// The transfer has ended, or has given way to another one to the same replica.
	case e.Kind == core.EventDiskStalled && own:
		repeated := t.stalled && now-t.stalledAt < uint64(least)
		switch {
		case now-t.movedAt < uint64(least):
			wrong = "something has become durable less than an election timeout ago"
		case repeated && least != most:
			c.excuse(exempt.RepeatedStallReport) // after a change of timeouts it may have to wait again
		case repeated:
			wrong = "it has reported that before, and nothing has become durable since"
		}
		t.stalled, t.stalledAt = true, now
	case e.Kind == core.EventMembersUnknown && own:
		if t.waits || len(c.configuration(i).Voters) > 0 {
			wrong = "it has reported that before, or knows them: " + members(c.configuration(i))
		}
		t.waits = true
	case e.Kind == core.EventEntriesMissing && own:
		if t.waits || r.st.Missing == (core.EntryID{}) {
			wrong = "it has reported that before, or is missing none"
		}
		t.waits = true
	case (e.Kind == core.EventDiskLost || e.Kind == core.EventEntriesMissing) &&
		int(c.terms.at(r.st.Term).leader) == i+1:
		wrong = c.notePeerReport(i, e)
	default:
		wrong = "that has not happened since it last reported it"
	}
	if wrong != "" {
		return c.violation(i, PropertyTrueEvents, "it reports %q about replica %d, but %s", e.Kind, e.Replica, wrong)
	}
	if e.Kind == core.EventTransferAborted {
		r.aborted, t.ended = r.st.Successor == e.Replica, 0 // then it has begun another one to the same replica
	}
	if wrong := c.handsBack(i, e, now, uint64(least)); wrong != "" {
		return c.violation(i, PropertyTrueEvents, "it hands over leadership to replica %d, %s", e.Replica, wrong)
	}
	c.coverage.event(c, i, e)
	return nil
}

// handsBack records that leader i transfers leadership, unasked, to a voter of higher priority. If that voter keeps
// losing it, the leader must back off: first for 8 election timeouts, then for 16. It returns what is wrong, or "".
func (c *Checker) handsBack(i int, e core.Event, now, least uint64) string {
	t, conf := &c.replicas[i].reports, c.configuration(i)
	id := c.replicas[i].id
	if e.Kind != core.EventTransfer || t.stalled || !spec.Votes(conf, id) ||
		spec.Member(conf, e.Replica).Priority <= spec.Member(conf, id).Priority {
		return ""
	}
	last, soon := t.preferredAt, t.preferred == e.Replica && now-t.preferredAt < 16*least
	t.preferred, t.preferredAt = e.Replica, now
	if soon {
		return fmt.Sprintf("which has a higher priority, %d ticks after it has last done so; want at least %d",
			now-last, 16*least)
	}
	return ""
}

// notePeerReport records a leader's report about the disk of a peer, and returns what is wrong with it, or "".
func (c *Checker) notePeerReport(i int, e core.Event) (wrong string) {
	r, k := &c.replicas[i], c.position(e.Replica)
	if r.st.Role != core.RoleLeader {
		c.excuse(exempt.ReportAfterStepDown) // it has stepped down in this event, and so has forgotten its peers
		return ""
	}
	t := r.reports.of(r.st.Term, len(c.replicas))
	const untreated = "it does not treat that replica so"
	wrong = untreated
	r.core.Peers(func(p *progress.Progress) {
		switch {
		case p.ID != e.Replica || k < 0:
		case e.Kind == core.EventDiskLost && p.Lost:
			wrong = ""
			if t.lost>>k&1 != 0 {
				wrong = "it has reported that before, in this term"
			}
			t.lost |= 1 << k
		case e.Kind == core.EventEntriesMissing && p.Missing:
			wrong = ""
			if t.missing[k] == p.MissingBoot {
				wrong = "it has reported that before, and that replica has not started again since"
			}
			t.missing[k] = p.MissingBoot
		}
	})
	if wrong == untreated && !spec.Has(c.configuration(i), e.Replica) {
		c.excuse(exempt.ReportAboutRemovedPeer) // the leader may have dropped it since, in the same event
		return ""
	}
	return wrong
}

// of returns t for the leader of a term, reset if the term is new.
func (t *reports) of(term core.Term, replicas int) *reports {
	if t.term != term {
		t.term, t.lost = term, 0
		t.missing = append(t.missing[:0], make([]core.Boot, replicas)...)
	}
	return t
}

// checkPeersReported checks that leader i has reported each peer that it treats as having lost data.
func (c *Checker) checkPeersReported(i int) *violation {
	r, untold := &c.replicas[i], core.ReplicaID(0)
	if r.st.Role != core.RoleLeader {
		return nil
	}
	t := r.reports.of(r.st.Term, len(c.replicas))
	r.core.Peers(func(p *progress.Progress) {
		if k := c.position(p.ID); (p.Lost && t.lost>>k&1 == 0) || (p.Missing && t.missing[k] != p.MissingBoot) {
			untold = p.ID
		}
	})
	if untold != 0 {
		return c.violation(i, PropertyTrueEvents,
			"it knows that the disk of replica %d has lost something, but has not reported it", untold)
	}
	return nil
}

// checkReported checks that replica i has made all the reports that this event required.
func (c *Checker) checkReported(i int) *violation {
	r := &c.replicas[i]
	t := &r.reports
	if len(t.expected) > 0 {
		return c.violation(i, PropertyTrueEvents, "it has not told its host %q about replica %d",
			t.expected[0].Kind, t.expected[0].Replica)
	}
	if t.damaged {
		t.damaged = false
		if v := c.checkPeersReported(i); v != nil {
			return v
		}
	}
	return nil
}
