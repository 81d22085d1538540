package check

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// A replica tells its host what an operator would like to know (core.Event): each thing once, by the end of the event in which it has happened,
// and only what is true. Most of it follows from what the checker sees anyway: what a replica knows to be committed, to whom it transfers its
// leadership, and what its disk has lost. That is owed. The rest (a disk that stands still, a wait for nothing) depends on timers, and only has to be
// true.

// telling is what a replica has told its host since it started, and what it still has to tell in the current event.
type telling struct {
	owed []core.Event
	// asked: a request about members or leadership is being handed to it, with these operations. A transfer that begins now may be its host's wish.
	asked      bool
	operations []core.Operation
	// ended is the target of a transfer that has ended in this event.
	ended core.ReplicaID

	// seen are its ticks at the end of the previous event. What has become durable since may have done so at once.
	seen uint64
	// Its ticks when something last became durable, at the earliest, and when it reported its disk as stalled; stalled: it has, and nothing has become durable
	// since.
	movedAt, stalledAt uint64
	stalled            bool

	// preferredAt is when it last handed over leadership to preferred, which has a higher priority.
	preferredAt uint64
	preferred   core.ReplicaID

	waits bool // it has told why it waits

	// As leader of term: the replicas whose disks it has reported as lost, as bits by position, and by position the boots that it has reported to
	// miss entries. damaged: it was seen to treat a peer as one or the other.
	damaged bool
	term    core.Term
	lost    uint64
	missing []core.Boot
}

// owe: the replica has to tell this before the event is over.
func (t *telling) owe(kind core.EventKind, about core.ReplicaID) {
	t.owed = append(t.owed, core.Event{Kind: kind, Replica: about})
}

// settle reports whether e was owed, and takes it off the list.
func (t *telling) settle(e core.Event) bool {
	n := slices.Index(t.owed, e)
	if n >= 0 {
		t.owed = slices.Delete(t.owed, n, n+1)
	}
	return n >= 0
}

// oweMembers: replica i has learnt that more of its log is committed. It tells which learners have become voters with that, and who is no longer a
// member.
func (c *Checker) oweMembers(i int, st *core.Status) {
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
			r.telling.owe(core.EventPromoted, id)
		}
		for k := range c.replicas {
			if before.members&^next.members>>k&1 != 0 {
				r.telling.owe(core.EventRemoved, c.replicas[k].id)
			}
		}
	}
}

// oweOwnRemoval: a snapshot is about to replace the whole log of replica i, up to base. If it was a member as far as it knew, and is none any more,
// it tells its own removal. The log that would tell of the others is gone.
func (c *Checker) oweOwnRemoval(i int, base core.Index) {
	r := &c.replicas[i]
	n := len(r.configurations) - 1
	for n > 0 && c.configurations[r.configurations[n]].id.Index > r.st.Commit {
		n--
	}
	known := c.configurations[r.configurations[n]].members | c.record(i).members
	if known&^c.configurations[c.committedConfiguration(base)].members>>i&1 != 0 {
		r.telling.owe(core.EventRemoved, r.id)
	}
}

// observeTelling notes what replica i has to tell of its transfers and its disk.
func (c *Checker) observeTelling(i int, st *core.Status) {
	r := &c.replicas[i]
	t, old := &r.telling, &r.st
	if to := old.Successor; to != 0 && st.Successor != to {
		t.ended = to
		if old.Role == core.RoleLeader && st.Role == core.RoleLeader && st.Term == old.Term && !t.asked {
			t.owe(core.EventTransferAborted, to)
		}
	}
	// It may have given up one transfer and begun another to the same replica, or stepped down since.
	if to := st.Successor; to != 0 && (to != old.Successor || r.aborted) && !t.asked && !r.resigning {
		t.owe(core.EventTransfer, to)
	}
	if st.Missing != old.Missing && st.Missing == (core.EntryID{}) {
		t.owe(core.EventEntriesFound, r.id)
	}
	if st.Lost && !old.Lost {
		t.owe(core.EventDiskLost, r.id)
	}
}

// checkEvent: what a replica tells is true, and it has not told it before.
func (c *Checker) checkEvent(i int, e core.Event) *violation {
	r := &c.replicas[i]
	if r.core == nil {
		return nil
	}
	if v := c.observe(i); v != nil { // it has happened in this very event
		return v
	}
	t, now := &r.telling, c.view.Ticks(i)
	least, most := c.view.ElectionTicks()
	wrong := ""
	switch own := e.Replica == r.id; {
	case t.settle(e):
	case e.Kind == core.EventTransfer && (t.asked || r.resigning) && r.st.Successor == e.Replica:
	case e.Kind == core.EventTransferAborted && (t.ended == e.Replica || r.st.Successor == e.Replica && !r.aborted):
	case e.Kind == core.EventDiskStalled && own:
		// With other timeouts it may have to wait anew.
		if now-t.movedAt < uint64(least) {
			wrong = "something has become durable less than an election timeout ago"
		} else if least == most && t.stalled && now-t.stalledAt < uint64(least) {
			wrong = "it has told that before, and nothing has become durable since"
		}
		t.stalled, t.stalledAt = true, now
	case e.Kind == core.EventMembersUnknown && own:
		if t.waits || len(c.configuration(i).Voters) > 0 {
			wrong = "it has told that before, or knows them: " + members(c.configuration(i))
		}
		t.waits = true
	case e.Kind == core.EventEntriesMissing && own:
		if t.waits || r.st.Missing == (core.EntryID{}) {
			wrong = "it has told that before, or misses none"
		}
		t.waits = true
	case (e.Kind == core.EventDiskLost || e.Kind == core.EventEntriesMissing) && int(c.terms.at(r.st.Term).leader) == i+1:
		wrong = c.tellsOfPeer(i, e)
	default:
		wrong = "that has not happened since it last told so"
	}
	if wrong != "" {
		return c.violation(i, PropertyTrueEvents, "it tells its host %q about replica %d, but %s", e.Kind, e.Replica, wrong)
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

// handsBack notes that leader i transfers leadership to a voter of higher priority, which nobody has asked for. If such a voter keeps losing it
// again, that happens less and less often: first after 8 election timeouts, then after 16. It returns what is wrong with it, or "".
func (c *Checker) handsBack(i int, e core.Event, now, least uint64) string {
	t, conf := &c.replicas[i].telling, c.configuration(i)
	id := c.replicas[i].id
	if e.Kind != core.EventTransfer || t.stalled || !conf.Votes(id) || conf.Member(e.Replica).Priority <= conf.Member(id).Priority {
		return ""
	}
	last, soon := t.preferredAt, t.preferred == e.Replica && now-t.preferredAt < 16*least
	t.preferred, t.preferredAt = e.Replica, now
	if soon {
		return fmt.Sprintf("which has a higher priority, %d ticks after it has last done so; want at least %d", now-last, 16*least)
	}
	return ""
}

// tellsOfPeer notes what a leader tells about the disk of a peer, and returns what is wrong with it, or "".
func (c *Checker) tellsOfPeer(i int, e core.Event) (wrong string) {
	r, k := &c.replicas[i], c.position(e.Replica)
	if r.st.Role != core.RoleLeader {
		return "" // it has stepped down since, in the same event
	}
	t := r.telling.of(r.st.Term, len(c.replicas))
	if c.configuration(i).Has(e.Replica) { // one that was removed may have been dropped since, in the same event
		wrong = "it does not treat that replica so"
	}
	r.core.Peers(func(p *progress.Progress) {
		switch {
		case p.ID != e.Replica || k < 0:
		case e.Kind == core.EventDiskLost && p.Lost:
			wrong = ""
			if t.lost>>k&1 != 0 {
				wrong = "it has told that before, in this term"
			}
			t.lost |= 1 << k
		case e.Kind == core.EventEntriesMissing && p.Missing:
			wrong = ""
			if t.missing[k] == p.MissingBoot {
				wrong = "it has told that before, and that replica has not started again since"
			}
			t.missing[k] = p.MissingBoot
		}
	})
	return wrong
}

// of returns t for the leader of a term, who begins anew.
func (t *telling) of(term core.Term, replicas int) *telling {
	if t.term != term {
		t.term, t.lost = term, 0
		t.missing = append(t.missing[:0], make([]core.Boot, replicas)...)
	}
	return t
}

// checkToldOfPeers: leader i has told its host of each peer that it treats as one whose disk has lost something.
func (c *Checker) checkToldOfPeers(i int) *violation {
	r, untold := &c.replicas[i], core.ReplicaID(0)
	if r.st.Role != core.RoleLeader {
		return nil
	}
	t := r.telling.of(r.st.Term, len(c.replicas))
	r.core.Peers(func(p *progress.Progress) {
		if k := c.position(p.ID); p.Lost && t.lost>>k&1 == 0 || p.Missing && t.missing[k] != p.MissingBoot {
			untold = p.ID
		}
	})
	if untold != 0 {
		return c.violation(i, PropertyTrueEvents, "it knows that the disk of replica %d has lost something, but has not told its host", untold)
	}
	return nil
}

// checkTold: replica i has told its host all that it owed in this event.
func (c *Checker) checkTold(i int) *violation {
	r := &c.replicas[i]
	t := &r.telling
	if len(t.owed) > 0 {
		return c.violation(i, PropertyTrueEvents, "it has not told its host %q about replica %d", t.owed[0].Kind, t.owed[0].Replica)
	}
	if t.damaged {
		t.damaged = false
		if v := c.checkToldOfPeers(i); v != nil {
			return v
		}
	}
	return nil
}
