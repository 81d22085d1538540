package check

import (
	"math/bits"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// A cluster without faults must make progress if it can. This file decides when it cannot, how long it may take
// otherwise, and how far it has come.

// A Standing says whether one replica can help the cluster make progress: what its disk holds, and whether it is
// running. Its memory does not matter, because in a stalled cluster memory and disk have had time to agree. Nor does
// its term: a replica adopts any higher term that it sees, so its own may delay an election but never prevents one.
type Standing struct {
	ID core.ReplicaID
	Up bool
	// Last is the end of the durable log, or of the durable snapshot if no entries follow
	// it.
	Last core.EntryID
	// Missing is the last entry that its disk has lost, if any. See core.HardState.
	Missing core.EntryID
	// Configuration is the latest one in its log, committed or not; for a replica that is down, as of when it went
	// down. MayCampaign is set if it may campaign even without a vote in that configuration, because it has one in an
	// earlier configuration and does not know that a later one is committed.
	Configuration core.Configuration
	MayCampaign   bool
}

// Standings returns the Standing of each replica, for MayStall and WithinReach.
func (c *Checker) Standings() []Standing {
	to := make([]Standing, 0, len(c.replicas))
	for i := range c.replicas {
		r := &c.replicas[i]
		to = append(to, Standing{
			ID:            r.id,
			Up:            r.core != nil && !r.lost,
			Last:          r.disk.Durable().Last,
			Missing:       r.disk.Durable().HardState.Missing,
			Configuration: *c.configuration(i),
			MayCampaign:   c.mayCampaign(i, r.st.Commit),
		})
	}
	return to
}

// Links is a directed matrix: bit j of links[i] means that messages from replica i to
// replica j arrive. The diagonal does not matter.
type Links []uint64

// AllLinks connects each of n replicas with every other.
func AllLinks(n int) Links {
	l := make(Links, n)
	for i := range l {
		l[i] = 1<<n - 1
	}
	return l
}

// Both reports whether the links between i and j are open in both directions. It is true if i equals j.
func (l Links) Both(i, j int) bool {
	return i == j || (l[i]>>j&1 != 0 && l[j]>>i&1 != 0)
}

// MayStall reports whether a cluster is excused from making progress.
//
// It is not excused if at least one replica could lead: a running voter of its own configuration that a quorum of that
// configuration, itself included, would elect and could then follow. Such a quorum consists of running voters that
// exchange messages with it in both directions, and whose logs are no more up to date than its own (dissertation
// §3.6.1).
//
// One such replica is enough even if others disturb it. A replica that cannot reach a quorum never gets beyond a
// pre-vote, so it changes no other replica's term. A leader that can send but not receive steps down by itself.
// Replicas in contact with a working leader grant no votes (dissertation §9.6, §6.2, §4.2.3). The election rules are
// meant to achieve this, so the cluster is held to it.
func MayStall(replicas []Standing, l Links) bool {
	return electable(replicas, l) == 0
}

// electable returns the replicas that could lead, as bits by position.
func electable(replicas []Standing, l Links) uint64 {
	var set uint64
	for c := range replicas {
		if mayLead(replicas, l, c) {
			set |= 1 << c
		}
	}
	return set
}

func mayLead(replicas []Standing, l Links, c int) bool {
	candidate := &replicas[c]
	conf := &candidate.Configuration
	if !candidate.Up || (!candidate.MayCampaign && !spec.Votes(conf, candidate.ID)) {
		return false
	}
	// After corruption, a replica needs a log that makes up for its loss, and a sole voter needs its operator.
	if candidate.Missing != (core.EntryID{}) && (!spec.UpToDate(candidate.Last, candidate.Missing) || len(conf.Voters) == 1) {
		return false
	}

	var in, out int
	for v := range replicas {
		voter := &replicas[v]
		if !voter.Up || !l.Both(c, v) || !spec.UpToDate(candidate.Last, voter.Last) ||
			!spec.UpToDate(candidate.Last, voter.Missing) {
			continue
		}
		if slices.Contains(conf.Voters, voter.ID) {
			in++
		}
		if slices.Contains(conf.Outgoing, voter.ID) {
			out++
		}
	}
	return 2*in > len(conf.Voters) && (len(conf.Outgoing) == 0 || 2*out > len(conf.Outgoing))
}

// WithinReach returns the replicas that have to converge with the leader, as bits by
// position: the running members of its configuration that exchange messages with it in
// both directions. A replica that is cut off from the leader alone may lag, because
// entries come only from the leader.
func WithinReach(replicas []Standing, l Links, leader int) uint64 {
	var set uint64
	members := &replicas[leader].Configuration
	for i := range replicas {
		if replicas[i].Up && l.Both(leader, i) && spec.Has(members, replicas[i].ID) {
			set |= 1 << i
		}
	}
	return set
}

// Leader returns the position of the replica that leads in the highest term, or -1.
func (c *Checker) Leader() int {
	leader := -1
	for i := range c.replicas {
		r := &c.replicas[i]
		if r.core != nil && r.st.Role == core.RoleLeader &&
			(leader < 0 || r.st.Term > c.replicas[leader].st.Term) {
			leader = i
		}
	}
	return leader
}

// converged reports whether all members within reach have the leader's log, know that it is committed, and have applied
// it.
func (c *Checker) converged(leader int, l Links) bool {
	want, members := &c.replicas[leader].st, c.record(leader).members
	for i := range c.replicas {
		r := &c.replicas[i]
		if r.core == nil || r.lost || members>>i&1 == 0 || !l.Both(leader, i) {
			continue
		}
		if r.st.LastDigest != want.LastDigest || r.st.Last != want.Last ||
			r.st.Commit != want.Last.Index || r.st.Applied != want.Last.Index {
			return false
		}
	}
	return true
}

// A Pace holds the parameters that determine how long a recovery may take.
type Pace struct {
	// ElectionTicks is the shortest election timeout of a replica; the longest is twice
	// that.
	ElectionTicks uint32
	// TickNanos is the nominal length of a tick, and SlowestTickNanos its length by the
	// slowest clock of the cluster, both in nanoseconds.
	TickNanos        uint64
	SlowestTickNanos uint64
	// OwedBytes is the most data, snapshot and log, that must cross any one link before all replicas have the same
	// state. BytesPerSecond is the bandwidth of a link, or zero for unlimited.
	OwedBytes      uint64
	BytesPerSecond uint64
	// SyncNanos is the shortest time that the slowest disk takes for a sync, if it stays
	// slow. That disk may be in every majority, and then votes and entries wait for it.
	SyncNanos uint64
}

// recoveryTimeouts is how long a healed cluster has to elect a leader, answer a write and converge, in maximum election
// timeouts plus syncs of the slowest disk. A campaign prints how long recoveries took, and which seed came closest to
// its bound.
const recoveryTimeouts = 30

// BoundNanos returns how long a healed cluster may take to recover, in nanoseconds.
func (p *Pace) BoundNanos() uint64 {
	nanos := recoveryTimeouts * 2 * uint64(p.ElectionTicks) * max(p.SlowestTickNanos, p.TickNanos)
	nanos += recoveryTimeouts * p.SyncNanos
	if p.BytesPerSecond == 0 {
		return nanos
	}
	hi, lo := bits.Mul64(p.OwedBytes, 1e9)
	if hi >= p.BytesPerSecond {
		return 1<<64 - 1
	}
	owed, _ := bits.Div64(hi, lo, p.BytesPerSecond)
	nanos += owed + 1
	if nanos <= owed {
		return 1<<64 - 1
	}
	return nanos
}

// Ticks converts nanoseconds to ticks, rounded up.
func (p *Pace) Ticks(nanos uint64) uint64 {
	t := nanos / p.TickNanos
	if nanos%p.TickNanos != 0 {
		t++
	}
	return t
}

// A Recovery records how far a healed cluster has recovered. Times are in nanoseconds of virtual time, and zero for a
// step that has not happened yet.
type Recovery struct {
	HealedAt uint64
	// LedAt is when the cluster had a leader.
	LedAt uint64
	// AnsweredAt is when the first write requested after healing was acknowledged.
	AnsweredAt uint64
	// ConvergedAt is when every replica within reach had the leader's log, and had applied all of it.
	ConvergedAt uint64
	// SettledAt is when no membership change or transfer that could finish was still in progress.
	SettledAt uint64
}

// Done reports whether the recovery is complete.
func (r *Recovery) Done() bool {
	return r.LedAt != 0 && r.AnsweredAt != 0 && r.ConvergedAt != 0 && r.SettledAt != 0
}

// Missing describes the first step that has not happened.
func (r *Recovery) Missing() string {
	switch {
	case r.LedAt == 0:
		return "no leader"
	case r.AnsweredAt == 0:
		return "no write answered"
	case r.ConvergedAt == 0:
		return "not converged"
	case r.SettledAt == 0:
		return "a change of members or a transfer is not finished"
	default:
		return "nothing"
	}
}

// Nanos returns the time from healing to the latest step.
func (r *Recovery) Nanos() uint64 {
	return max(r.LedAt, r.AnsweredAt, r.ConvergedAt, r.SettledAt, r.HealedAt) - r.HealedAt
}

// Observe records the steps that have been reached by now. answered says that a write requested after healing has been
// acknowledged, and settled that the leader has finished what was in progress. Whenever there is no leader, all steps
// except AnsweredAt start over, because the last leader's cluster must be the one that recovers.
func (r *Recovery) Observe(c *Checker, l Links, now uint64, answered, settled bool) {
	leader := c.Leader()
	if leader < 0 {
		r.LedAt, r.ConvergedAt, r.SettledAt = 0, 0, 0
		return
	}
	if !settled {
		r.SettledAt = 0
	} else if r.SettledAt == 0 {
		r.SettledAt = now
	}
	if r.LedAt == 0 {
		r.LedAt = now
	}
	if answered && r.AnsweredAt == 0 {
		r.AnsweredAt = now
	}
	if r.AnsweredAt == 0 || !c.converged(leader, l) {
		r.ConvergedAt = 0
	} else if r.ConvergedAt == 0 {
		r.ConvergedAt = now
	}
}
