package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader that brings a replica up to date with a needless snapshot, with tiny appends, or by going back one entry at a time,
// is still correct. This drill checks propertyWaste for a catch-up: a replica is sent little more than it lacks. It isolates a
// voter, has the others commit some writes, reconnects it, and counts the messages on its link to the leader.
//
// The leader first probes for the last entry that both logs share, and then sends the m entries after it. A page is an append
// that carries entries, and a full page has as many bytes as the limits allow for one. The budget bounds the totals:
//
//	count              budget                          why
//	snapshot chunks    0                               the leader still has the entries in its log
//	entries sent       2m + 2·(entries in a page)      each twice, as a margin; and two probes, whose entries may be rejected
//	pages sent         3·bytes/(full page) + 4         pages are a third full on average, except for four short ones
//	rejections         terms + 2 + heartbeats          one for each conflicting term, not for each entry
//
// A probe with entries is a page too. An empty one, such as a heartbeat, counts only if it is rejected. So a leader that needs
// many probes must not put a full page into each.
//
// The constants below explain the numbers. For example, a replica lacks 20 entries of 100 bytes, and has entries of one other
// term in their place. A full page has 500 bytes, and there is time for 3 heartbeats. If the leader sends one rejected probe
// and then four pages, each with 5 entries, it stays within the budget:
//
//	entries       25    of at most 2·20 + 2·(5+1) = 52
//	pages          5    of at most 3·2500/500 + 4 = 19
//	rejections     1    of at most 1 + 2 + 3      =  6
//
// If it sends each entry in a page of its own, it sends 20 pages where 3·2000/500 + 4 = 16 are allowed, and fails the run.

const (
	// catchUpWritesMax is the most writes that the others commit while the replica is isolated.
	catchUpWritesMax = 32

	// wastedProbes is how many pages may carry entries that the replica rejects, beyond the margin of wasteFactor.
	wastedProbes = 2

	// pagesPerFullPage bounds how empty pages are on average. A page ends when the next entry does not fit, so two in a row
	// carry more than a full page, which gives 2. The third is a margin for pages that the leader's window cuts short.
	pagesPerFullPage = 3
	// shortPages is how many pages may have any size, such as the probes and the last page.
	shortPages = 4

	// extraRejections are those that skip no conflicting term: one that shows where the replica's log ends, and one as a margin.
	extraRejections = 2
)

// reasonNeedsSnapshot ends a catch-up whose entries the leader has compacted.
const reasonNeedsSnapshot = "the replica needs a snapshot, so its entries cannot be counted"

// drillCatchUp isolates a voter, has the others commit writes, reconnects it, and checks the messages that it needs.
func (d *driller) drillCatchUp(leader int) drillEnd {
	decisions := d.stream("drill/catch-up", 0, 0)
	c := d.hosts[leader].replica.Core().Configuration()
	other := d.otherVoter(&c, d.hosts[leader].id)
	if other == 0 {
		return drillSkipped(reasonNoOtherVoter)
	}

	// An isolated follower merely falls behind. One time in three, the leader is isolated, and gets conflicting entries too.
	isolated := int(other) - 1
	if d.source.Chance(decisions, 1, 3) {
		isolated = leader
	}
	if !d.dispensable(isolated) {
		return drillSkipped(reasonNoSpareVoter)
	}

	d.isolate(isolated)
	defer func() { d.partition(nil) }() // an abandoned drill must reconnect the replica too
	d.allowLeaderChange()
	if isolated == leader && !d.leaveConflictingEntries(leader) {
		return drillAbandoned(reasonUnanswered)
	}

	writes := 1 + d.source.Choose(decisions, catchUpWritesMax)
	for i := range writes {
		l := d.leader()
		if l < 0 || !d.operate(i%len(d.clients), l) {
			return drillAbandoned(reasonUnanswered)
		}
	}
	return d.reconnectAndCount(&d.hosts[isolated])
}

// leaveConflictingEntries has every client send a command to a leader that is isolated. Those commands stay in its log, and
// conflict with the entries of its successor. It reports whether a successor leads and the clients have finished in time.
func (d *driller) leaveConflictingEntries(isolatedLeader int) bool {
	for i := range d.clients {
		d.wakeClient(&d.clients[i], isolatedLeader)
	}
	return d.await(electTimeouts, func() bool {
		l := d.leader()
		return l >= 0 && l != isolatedLeader && d.clientsDone()
	})
}

// reconnectAndCount reconnects an isolated replica, waits until it has caught up, and checks the budget.
func (d *driller) reconnectAndCount(returning *host) drillEnd {
	l := d.leader()
	if l < 0 || l == returning.index {
		return drillAbandoned(reasonLeaderChanged)
	}
	leader := &d.hosts[l]
	term := leader.role.term
	leaderCore, returningCore := leader.replica.Core(), returning.replica.Core()

	// The catch-up overwrites the differences between the logs, so they are measured first.
	mismatch := findLogMismatch(leaderCore, returningCore)
	snapshotInProgress := sendsSnapshot(leader, returning.id)

	d.partition(nil)
	period := d.beginTrafficPeriod(l)
	caughtUpOrDeposed := func() bool {
		if d.leader() != l {
			return true
		}
		return returningCore.Status().Last.Index >= period.lastBefore && d.stable()
	}
	if !d.await(electTimeouts, caughtUpOrDeposed) {
		return drillAbandoned(reasonUnstable) // the recovery after the drill reports a replica that never catches up
	}
	if d.leader() != l || leader.role.term != term || !d.traffic.counting { // the start of any process clears traffic.counting
		return drillAbandoned(reasonLeaderChanged)
	}

	// A snapshot is legitimate if a log did not reach back to the last shared entry, if the leader had already begun to send one,
	// or if it has compacted that entry since. drillStream times that kind of catch-up.
	_, _, sharedStillInLog := leaderCore.Position(mismatch.lastShared)
	if !mismatch.found || snapshotInProgress || !sharedStillInLog {
		return drillAbandoned(reasonNeedsSnapshot)
	}

	limits := &d.scenario.Limits // the limits may change during the faults, but the healing restores these
	budget := catchUpBudget{
		lackedEntries:    uint64(leaderCore.Status().Last.Index - mismatch.lastShared),
		conflictingTerms: mismatch.conflictingTerms,
		fullPageBytes:    min(limits.MessageBytes, limits.InflightBytes),
		heartbeats:       period.heartbeatsMax(),
	}
	excess := budget.excess(d.traffic.link(l, returning.index), d.traffic.link(returning.index, l))
	if excess != "" {
		return d.failDrill(l, propertyWaste, fmt.Sprintf(
			"replica %d came back and lacked the %d entries after %d, with entries of %d other terms in their place; it was sent %s",
			returning.id, budget.lackedEntries, mismatch.lastShared, mismatch.conflictingTerms, excess))
	}
	return drillCompleted
}

// A catchUpBudget bounds the messages of one catch-up, as the table above says.
type catchUpBudget struct {
	lackedEntries    uint64 // m, including those that the leader has appended during the catch-up
	conflictingTerms uint64
	fullPageBytes    uint64
	heartbeats       uint64 // the most that the leader can have sent meanwhile
}

// excess describes the first count that exceeds the budget, or returns "". sent has the leader's messages, and received the
// replica's.
func (b *catchUpBudget) excess(sent, received *linkTraffic) string {
	// The counts do not say which pages were rejected, so a probe is estimated as an average page plus one entry. If it was larger,
	// the rest must fit into the margin of wasteFactor.
	pageEntries := sent.entries/max(sent.pages, 1) + 1
	entriesMax := wasteFactor*b.lackedEntries + wastedProbes*pageEntries

	pagesMax := pagesPerFullPage*sent.bytes/max(b.fullPageBytes, 1) + shortPages

	// A rejection names the replica's term at the conflict, which lets the leader skip that whole term. Until the logs match,
	// the replica also rejects each heartbeat.
	rejectionsMax := b.conflictingTerms + extraRejections + b.heartbeats

	switch {
	case sent.chunks > 0:
		return fmt.Sprintf("%d chunks of a snapshot", sent.chunks)
	case sent.entries > entriesMax:
		return fmt.Sprintf("%d entries", sent.entries)
	case sent.pages > pagesMax:
		return fmt.Sprintf("%d appends with %d entries of %d bytes in all", sent.pages, sent.entries, sent.bytes)
	case received.rejections > rejectionsMax:
		return fmt.Sprintf("so many probes that %d were rejected", received.rejections)
	}
	return ""
}

// A logMismatch says where a follower's log departs from its leader's. For example, with these terms by index:
//
//	index       1  2  3  4  5  6
//	leader      1  1  4  4  4  4
//	follower    1  1  2  3  3        lastShared is 2, and conflictingTerms is 2
type logMismatch struct {
	// found is false if the logs share no entry that both still have. The other fields then mean nothing.
	found bool
	// lastShared is the last index at which both logs have the same entry.
	lastShared core.Index
	// conflictingTerms counts the terms of the follower's entries after lastShared, up to the leader's last index. No probe
	// names a later index, so later entries cause no rejection.
	conflictingTerms uint64
}

// findLogMismatch compares two logs, backwards from the end of the shorter one.
func findLogMismatch(leader, follower *core.Raft) logMismatch {
	var mismatch logMismatch
	var countedTerm core.Term
	for at := min(leader.Status().Last.Index, follower.Status().Last.Index); at > 0; at-- {
		leaderTerm, leaderDigest, leaderHas := leader.Position(at)
		followerTerm, followerDigest, followerHas := follower.Position(at)
		if !leaderHas || !followerHas {
			return logMismatch{} // one log is compacted beyond this index
		}

		// An entry's digest covers all earlier entries too.
		if followerTerm == leaderTerm && followerDigest == leaderDigest {
			mismatch.found = true
			mismatch.lastShared = at
			return mismatch
		}
		if followerTerm != countedTerm {
			mismatch.conflictingTerms++
			countedTerm = followerTerm
		}
	}
	return logMismatch{}
}

// sendsSnapshot reports whether a leader is sending a snapshot to a peer.
func sendsSnapshot(leader *host, peer core.ReplicaID) (sends bool) {
	leader.replica.Core().Peers(func(p *core.Progress) {
		if p.ID == peer {
			sends = p.State == core.ProgressSnapshot
		}
	})
	return sends
}
