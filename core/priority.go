package core

// Moving leadership to a voter of higher priority.
//
// An operator can give each member a priority, for example to keep the leader near its clients. Elections ignore priorities.
// Instead, whichever replica wins transfers leadership to a voter whose priority is higher than its own (see transfer.go).
//
// A leader refuses proposals during a transfer, and no caller has asked for this one. If the preferred voter cannot win, or
// cannot stay leader, repeated attempts must not keep interrupting the cluster. The invariant is that a replica leads for at
// least 8 election timeouts before each attempt, and that each attempt at the same voter doubles that wait, up to 512 election
// timeouts, until one has lasted. None of this affects safety.
//
// Two timers run towards the same limit, preferredWaitTicks:
//
//	timer                        advanced by         while this replica       at the limit, it
//	leaderState.preferredTicks   tickPreferredWait   leads                    makes the next attempt
//	preference.ledTicks          tickPreference      follows the last target  forgets its attempts, because one has lasted
//
// # Example
//
// The election timeout is 30 ticks. Voter 2 has a higher priority than voter 1.
//
//	tick 0     Voter 1 is elected, and waits for 240 ticks.
//	tick 240   It makes the first attempt. Voter 2 does not receive the request.
//	tick 270   The transfer is aborted. Voter 1 waits for 480 ticks.
//	tick 750   It makes the second attempt, and voter 2 is elected.
//
// If voter 2 then leads for 960 ticks, voter 1 forgets both attempts. If voter 1 is elected again before that, it waits for 960
// ticks before the third.

const (
	// preferredWaitTimeouts is the number of election timeouts for which a leader waits before its first attempt.
	preferredWaitTimeouts = 8
	// preferredDoublingsMax bounds how often the wait is doubled.
	preferredDoublingsMax = 6
)

// preference records this replica's attempts to transfer leadership to a voter of higher priority. It outlives the leader
// role, because an attempt may succeed and yet not last.
type preference struct {
	target   ReplicaID
	attempts uint32 // the transfers to target since the last one that lasted
	ledTicks uint32 // for how long this replica has followed target without interruption
}

// preferredWaitTicks returns for how long a leader waits before its next attempt.
func (r *Raft) preferredWaitTicks() uint32 {
	first := preferredWaitTimeouts * r.cfg.ElectionTicks
	return first << min(r.preference.attempts, preferredDoublingsMax)
}

// tickPreferredWait advances a leader's wait. The wait starts over with each attempt, and when any transfer is aborted.
func (r *Raft) tickPreferredWait(n uint32) {
	if r.role == RoleLeader {
		r.lead.preferredTicks = saturatingAdd(r.lead.preferredTicks, n)
	}
}

// maybeTransferToPreferred makes an attempt if one is due, and no other transfer is in progress.
func (r *Raft) maybeTransferToPreferred(out *Ready) {
	target := r.preferredVoter()
	if target == 0 || r.transfer.active() {
		return
	}

	if target != r.preference.target {
		// The count of attempts starts over for a new target. This first attempt has still waited out the old target's backoff.
		r.preference = preference{target: target}
	}
	r.preference.attempts++
	r.lead.preferredTicks = 0

	// This cannot fail, because readyForPreference implies possibleTarget. A voter that has all committed entries receives no
	// snapshot, and one whose disk was wiped counts as having stored nothing.
	r.beginTransfer(transferPreferred, target, out)
}

// preferredVoter returns the voter with the highest priority among those that exceed this leader's and are ready to take over.
// It returns zero if there is none, or if the wait is not over.
func (r *Raft) preferredVoter() ReplicaID {
	c := r.latestConfiguration()
	mayHavePriorities := len(c.Members) > 0 // Members lists only the members that have an address or a priority
	if !mayHavePriorities || r.lead.preferredTicks < r.preferredWaitTicks() {
		return 0
	}

	var best ReplicaID
	highest := c.Member(r.cfg.ID).Priority
	for _, id := range c.Voters {
		priority := c.Member(id).Priority
		if priority > highest && r.readyForPreference(id) {
			best = id
			highest = priority
		}
	}
	return best
}

// readyForPreference reports whether a transfer to the voter id is likely enough to succeed to be worth an interruption.
func (r *Raft) readyForPreference(id ReplicaID) bool {
	h := r.healthOf(id)
	switch {
	case h.quiet || h.declines:
		// The voter has not responded for an election timeout, or has said that it cannot take over.
		return false
	case !h.hasCommitted:
		// Proposals would be refused for as long as the voter catches up. The whole log would be too much to ask, because
		// under load no follower ever has it.
		return false
	case !h.wroteSinceRestart:
		// The voter has not timed a write yet, so it would accept even if its disk were too slow to win in time.
		return false
	default:
		return true
	}
}

// tickPreference runs on a follower. It forgets the attempts once their target has led for as long as the next attempt would
// have had to wait.
func (r *Raft) tickPreference(n uint32) {
	p := &r.preference
	if p.attempts == 0 {
		return
	}
	if r.leader != p.target {
		p.ledTicks = 0
		return
	}

	p.ledTicks = saturatingAdd(p.ledTicks, n)
	if p.ledTicks >= r.preferredWaitTicks() {
		*p = preference{}
	}
}
