package story

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// collect applies the rules. Among facts of one rank, those that are found first are preferred.
func (c *causes) collect(turns []*turn, named names) {
	first, last := turns[0], turns[len(turns)-1]
	for _, t := range turns {
		f := c.tell(t, deciding)
		f.shows = t.sent
		f.writes = true
	}

	c.followInput(first, direct)
	for _, t := range turns {
		for _, a := range t.answers[:min(len(t.answers), namesMax)] {
			c.followRequest(t, a.request)
		}
		named.vote = named.vote || t.votes() || t.elects()
	}

	if named.vote {
		for _, term := range append(named.terms, last.after.Term) {
			c.followVotes(term, last.replica)
		}
	}
	if len(named.indexes) == 0 && last.after.Commit > first.before.Commit && first.runs() {
		named.indexes = []core.Index{last.after.Commit}
	}
	for _, index := range named.indexes {
		c.followEntry(index, last.replica)
	}

	c.followReplica(first, named)
	c.followFaults()
}

// followInput tells where the input of t came from, and so on.
func (c *causes) followInput(t *turn, r rank) {
	var cause *turn
	switch t.input.Kind {
	case sim.TraceDeliver:
		// A turn that only sends is shown by the receipt of its message, unless that message decides.
		cause = t.message.sender
		if cause != nil && (r == direct || cause.changes()) {
			c.tell(cause, r).show(t.message)
		}
	case sim.TraceDurable:
		if n := len(t.synced); n > 0 {
			cause = t.synced[n-1].by
			c.tell(cause, r)
		}
	case sim.TraceTask:
		cause = c.handedOver(t)
		c.tell(cause, r)
	case sim.TraceStart:
		c.tell(c.previous(t, (*turn).stops), r)
		c.tell(c.previous(t, func(u *turn) bool { return len(u.synced) > 0 }), r)
	case sim.TraceTick:
		if r == direct {
			c.followContact(t, r)
		}
	}

	if cause != nil && r < background {
		c.followInput(cause, r.further())
	}
}

// handedOver returns the turn that gave the state machine the task that t finishes, or nil.
func (c *causes) handedOver(t *turn) *turn {
	switch replica.TaskKind(t.input.Field("task")) {
	case replica.TaskApply:
		return c.previous(t, func(u *turn) bool { return u.starts() || u.commits(core.Index(t.input.Field("index"))) })
	case replica.TaskRestore:
		return c.previous(t, func(u *turn) bool { return u.starts() || u.changesSnapshot() })
	}
	return nil
}

// followContact tells the last message that the replica of t had received from each peer. Timeouts and leases count from
// those.
func (c *causes) followContact(t *turn, r rank) {
	var peers []int
	for range peersToldMax {
		u := c.previous(t, func(u *turn) bool { return u.starts() || (u.message != nil && !slices.Contains(peers, u.message.from)) })
		if u == nil || u.starts() {
			return
		}
		peers = append(peers, u.message.from)
		c.tell(u, r)
		r = max(r, indirect)
	}
}

// peersToldMax is the number of peers that make a quorum with one replica of five.
const peersToldMax = 2

// followRequest tells when a request that t answers has arrived and, for a read, what has confirmed it.
func (c *causes) followRequest(t *turn, q request) {
	arrival := c.latest(func(u *turn) bool {
		kind := u.input.Kind
		return u.replica == t.replica && u.request == q && (kind == sim.TraceRequest || kind == sim.TraceAsk)
	})
	if arrival == nil {
		return
	}
	f := c.tell(arrival, direct)
	if arrival.input.Kind != sim.TraceRequest || arrival.input.Field("read") == 0 {
		return
	}

	for _, m := range arrival.sent {
		f.show(m)
	}
	if arrival.before.Role == core.RoleLeader {
		c.followContact(t, direct)
		c.tell(c.previous(t, (*turn).elects), direct)
		return
	}

	// A follower asks its leader, which confirms the read with a round of its own.
	response := c.previous(t, func(u *turn) bool { return u.receives(core.KindReadIndexResponse) })
	if response == nil || response.message.sender == nil {
		return
	}
	leader := response.message.sender
	c.tell(response, direct)
	c.tell(leader, direct).show(response.message)
	asked := c.latest(func(u *turn) bool {
		return u.serial <= leader.serial && u.replica == leader.replica && u.receives(core.KindReadIndex) && u.message.from == t.replica
	})
	if asked != nil {
		c.tell(asked, direct)
		c.tell(asked.message.sender, direct).show(asked.message)
	}
}

// followVotes tells who has voted in a term, and who was elected.
func (c *causes) followVotes(term core.Term, atFault int) {
	for _, t := range c.turns {
		if t.after.Term != term {
			continue
		}
		if t.elects() {
			c.tell(t, direct)
		}
		if !t.votes() {
			continue
		}

		earlier := c.previous(t, func(u *turn) bool { return u.votes() && u.after.Term == term })
		switch {
		case earlier != nil: // a second vote
			c.tell(earlier, direct)
			c.tell(t, direct)
			c.tell(c.previous(t, func(u *turn) bool { return u.stops() && u.serial > earlier.serial }), direct)
		case t.replica == atFault:
			c.tell(t, direct).writes = true
		case t.after.Role == core.RoleCandidate:
			c.tell(t, indirect)
		default:
			c.tell(t, background)
		}
	}
}

// followEntry tells what has happened at an index of the log: who has appended, stored, removed and committed an entry
// there, under which leaders, and which messages about it were lost.
func (c *causes) followEntry(index core.Index, atFault int) {
	var appended, committed *turn
	for _, t := range c.turns {
		had, has := t.before.entry(index), t.after.entry(index)
		compacted := index < t.after.First && t.after.Last.Index >= index
		switch {
		case had == has || (compacted && had.Term != 0):
		case had.Term != 0: // The entry is truncated, or lost in a restart.
			c.tell(t, direct)
			if t.starts() {
				c.tell(c.previous(t, (*turn).stops), direct)
			}
		case t.after.Role == core.RoleLeader:
			if appended == nil {
				appended = t
			}
			c.tell(t, direct)
			c.tell(c.election(has.Term), indirect)
			c.followSync(t, has)
		case t.runs():
			c.followSync(t, has)
		}

		if t.commits(index) && (committed == nil || t.replica == atFault) {
			r := indirect
			if committed == nil {
				committed, r = t, direct
			}
			c.tell(t, r)
			c.tell(c.election(t.after.Term), indirect)
		}
	}

	if appended == nil {
		return
	}
	c.followLosses(index, appended, committed)

	// The entry's leader may have lost its leadership before it could commit the entry.
	deposed := c.next(appended, func(u *turn) bool { return u.changesRole() || u.stops() })
	if deposed != nil && (committed == nil || deposed.serial < committed.serial) {
		c.tell(deposed, indirect)
	}
}

// election returns the turn in which the leader of a term was elected, or nil.
func (c *causes) election(term core.Term) *turn {
	return c.latest(func(t *turn) bool { return t.elects() && t.after.Term == term })
}

// followSync tells whether the entry that t has added to its replica's log became durable there.
func (c *causes) followSync(t *turn, id core.EntryID) {
	ends := func(u *turn) bool { return u.stops() || u.after.Persisted >= id.Index || u.after.entry(id.Index) != id }
	end := t
	if !ends(t) {
		end = c.next(t, ends)
	}

	if end != nil && !end.stops() && end.after.Persisted >= id.Index && end.before.entry(id.Index) == id {
		c.add(&fact{moment: end.moment, rank: indirect, replica: t.replica, stored: id.String()})
	} else {
		c.tell(t, indirect)
	}
}

// followLosses tells the first message on each link that was lost with an entry or with its acknowledgement, before the
// entry was committed. committed may be nil.
func (c *causes) followLosses(index core.Index, appended, committed *turn) {
	var links [][2]int
	r := indirect
	for _, l := range c.losses {
		m := l.message
		about := (m.first <= index && index <= m.last) || m.match >= index
		matters := l.serial > appended.serial && (committed == nil || l.serial < committed.serial)
		if !about || !matters || slices.Contains(links, [2]int{m.from, m.to}) {
			continue
		}
		links = append(links, [2]int{m.from, m.to})

		text := fmt.Sprintf("%s from %s to %s is lost (%s).", m.text, name(m.from), name(m.to), l.why)
		if !slices.ContainsFunc(c.facts, func(f *fact) bool { return f.text == text }) {
			c.add(&fact{moment: l.moment, rank: r, text: text, loss: true})
		}
		r = background
	}
}

// followReplica tells how the replica of t came to be in the state in which t found it.
func (c *causes) followReplica(t *turn, named names) {
	if u := c.previous(t, (*turn).changesRole); u != nil {
		c.tell(u, indirect)
	}
	c.tell(c.latest((*turn).elects), indirect)
	c.tell(c.previous(t, (*turn).stops), indirect)

	if u := c.previous(t, (*turn).changesMembers); u != nil {
		c.tell(u, indirect)
		c.tell(c.previous(u, (*turn).changesMembers), background)
	}
	transfer := c.latest(func(u *turn) bool { return u.runs() && u.after.Successor != 0 && u.before.Successor == 0 })
	if transfer != nil && transfer.after.Term+1 >= t.before.Term {
		f := c.tell(transfer, indirect)
		for _, m := range transfer.sent {
			if m.kind == core.KindTimeoutNow {
				f.show(m)
			}
		}
	}

	snapshot := background
	if named.snapshot || t.receives(core.KindInstallSnapshot) || t.receives(core.KindInstallSnapshotResponse) {
		snapshot = indirect
	}
	c.tell(c.previous(t, (*turn).changesSnapshot), snapshot)
	c.tell(c.previous(t, (*turn).truncates), background)
	c.tell(c.previous(t, func(u *turn) bool { return u.input.Kind == sim.TraceAsk }), background)

	for _, peer := range named.replicas {
		c.tell(c.previous(t, func(u *turn) bool { return u.message != nil && u.message.from == peer }), indirect)
		if peer != t.replica {
			c.tell(c.latest(func(u *turn) bool { return u.replica == peer && u.stops() }), indirect)
			c.tell(c.latest(func(u *turn) bool { return u.replica == peer && u.truncates() }), indirect)
		}
	}
}

// faultsClose is how many of the latest faults count as causes. Earlier ones are background, unless a lost message of the
// story needs them.
const faultsClose = 1

// explainLosses ties facts about the fault f to the messages of the story that were lost while it was in effect.
func (c *causes) explainLosses(f *fault, about []*fact) {
	if !f.lasts || !f.onNetwork() {
		return
	}
	for _, l := range c.facts {
		if l.loss && l.serial > f.serial && (f.end == nil || l.serial < f.end.serial) {
			l.with = append(l.with, about...)
		}
	}
}

// followFaults tells the faults that were in effect since the first close cause, and the restarts of the replicas that the
// story mentions.
func (c *causes) followFaults() {
	last := c.turns[len(c.turns)-1]
	since := last.serial
	var replicas []int
	for _, f := range c.facts {
		if f.rank < background {
			since = min(since, f.serial)
		}
		if f.rank < background && f.turn != nil {
			replicas = append(replicas, f.turn.replica)
		}
	}

	told := 0
	for _, f := range slices.Backward(c.faults) {
		if f.upgrade {
			c.followUpgrade(f, last.replica)
			continue
		}
		ended := f.end != nil && f.end.serial < last.serial
		if (ended && f.end.serial < since) || (!f.lasts && f.serial < since) {
			continue
		}
		if !f.onNetwork() && f.key.kind != scenario.FaultSaveFail && !slices.Contains(replicas, f.key.replica) {
			continue // It has hit a replica that plays no part. Only failing saves can hit several at once.
		}
		if f.text == "" {
			c.add(&fact{moment: f.moment, rank: background, text: "Fault injection stops."})
			continue
		}

		r := background
		if told < faultsClose {
			r = indirect
			told++
		}
		begin := c.add(&fact{moment: f.moment, rank: r, text: "Fault: " + f.text + "."})
		if ended {
			begin.with = []*fact{{moment: *f.end, text: "Fault ends: " + f.text + "."}}
		}
		c.explainLosses(f, append([]*fact{begin}, begin.with...))
	}

	for _, t := range slices.Backward(c.turns) {
		if t.serial > since && t.stops() && slices.Contains(replicas, t.replica) {
			c.tell(t, background)
		}
	}
}

// followUpgrade tells a step of a rolling upgrade. Which build the replica at fault runs is a direct cause of whatever it
// does, however long ago it got that build.
func (c *causes) followUpgrade(f *fault, atFault int) {
	r := background
	isLatest := !slices.ContainsFunc(c.faults, func(g *fault) bool {
		return g.upgrade && g.key.replica == f.key.replica && g.serial > f.serial
	})
	if isLatest && (f.key.replica == atFault || f.key.replica < 0) {
		r = direct
	}
	c.add(&fact{moment: f.moment, rank: r, text: "Upgrade: " + f.text + "."})
}
