package model

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// The five safety properties of the dissertation's figure 3.2.
var (
	electionSafety = &Property{"Election Safety",
		"At most one leader is elected in a term, and only once."}
	leaderAppendOnly = &Property{"Leader Append-Only",
		"A leader never overwrites or deletes entries in its log."}
	logMatching = &Property{"Log Matching",
		"If two logs have an entry with the same index and term, they are identical up to that entry."}
	leaderCompleteness = &Property{"Leader Completeness",
		"An entry that is committed in a term is in the log of every leader of that or a later term."}
	stateMachineSafety = &Property{"State Machine Safety",
		"No two replicas commit different entries at an index, and each applies its committed entries in order."}
)

// What the five rest on (§3.8), and what clients are promised (§6.4).
var (
	durableBeforeSent = &Property{"Durable Before Sent",
		"The term, the vote and the entries that a message promises are on its sender's disk."}
	durableBeforeElected = &Property{"Durable Before Elected",
		"A leader is elected by the durable votes of a quorum."}
	durableBeforeCommitted = &Property{"Durable Before Committed",
		"An entry is first committed by a leader, when it is on the disks of a quorum."}
	readsCurrent = &Property{"Reads Current",
		"A read sees every entry that was committed anywhere before the read began."}
	invariants = &Property{"Invariants", "core.Raft.CheckInvariants finds nothing."}
	noPanic    = &Property{"No Panic", "The core does not panic."}
)

// History is what the properties remember of a run. The zero value is the history of a new cluster. It names no
// replica, so renaming replicas does not change it.
type History struct {
	led       []core.Term // the terms that have had a leader, in ascending order
	committed []commit    // from index 1 on
}

type commit struct {
	Position
	in core.Term // the term of the leader that committed it
}

// Committed returns the highest index that any replica has committed.
func (h *History) Committed() core.Index { return core.Index(len(h.committed)) }

// Claim is what one step of a replica asserts about the whole cluster.
type Claim struct {
	replica   core.ReplicaID
	term      core.Term
	elected   bool       // it became the leader
	leads     bool       // it was the leader of term, before or after the step
	appended  bool       // its log changed
	byPlan    bool       // it was not asked for a change in this step
	committed []Position // what it newly knows to be committed
	// lacksQuorum is set if it leads, and no quorum of the configuration before responds.
	lacksQuorum bool
	// before and after are its configurations before and after the step.
	before, after core.Configuration
}

// claim returns what a step claims, or nil if that is nothing.
func (n *Node) claim(before, after *core.Status, configuration *core.Configuration, appended bool) *Claim {
	led, leads := before.Role == core.RoleLeader && before.Term == after.Term, after.Role == core.RoleLeader
	if !appended && after.Commit <= n.claimed && (led || !leads) {
		return nil
	}
	c := &Claim{replica: n.ID(), term: after.Term, elected: leads && !led, leads: leads || led, appended: appended,
		before: *configuration, after: n.Raft.Configuration(), lacksQuorum: n.lacksQuorum(configuration)}
	for i := n.claimed + 1; i <= after.Commit; i++ {
		if p, ok := n.log.at(i); ok {
			c.committed = append(c.committed, p)
		}
	}
	n.claimed = after.Commit
	return c
}

// Record checks a claim against the history and against all replicas, as they are after the step, and adds it to the
// history. It reports whether the history has changed; copies of h never do. Call it inside Catch.
func (h *History) Record(c *Claim, nodes []*Node) (changed bool) {
	if c.elected {
		h.checkElectionSafety(c)
		checkDurableBeforeElected(c, nodes)
		changed = true
	}
	if c.appended {
		checkLogMatching(c, nodes)
	}
	if c.appended && c.leads && c.byPlan {
		checkPromotions(c, nodes)
	}
	for _, p := range c.committed {
		if p.Index <= h.Committed() {
			h.checkStateMachineSafety(c, p)
			continue
		}
		h.checkDurableBeforeCommitted(c, p, nodes)
		h.committed, changed = append(slices.Clip(h.committed), commit{p, c.term}), true
	}
	if changed {
		h.checkLeaderCompleteness(nodes)
	}
	return changed
}

func (h *History) checkElectionSafety(c *Claim) {
	i, led := slices.BinarySearch(h.led, c.term)
	if led {
		violate(electionSafety, "replica %d is elected in term %d, which has had a leader", c.replica, c.term)
	}
	h.led = slices.Insert(slices.Clip(h.led), i, c.term)
}

func (s *step) checkLeaderAppendOnly() {
	if s.before.Role == core.RoleLeader && s.after.Term == s.before.Term && !s.log.covers(s.old.Last()) {
		violate(leaderAppendOnly, "replica %d leads term %d, and drops its entry %v", s.ID(), s.after.Term, s.old.Last().EntryID)
	}
}

// checkLogMatching compares digests, each of which covers the log up to its entry.
func checkLogMatching(c *Claim, nodes []*Node) {
	own := &find(nodes, c.replica).log
	for _, n := range nodes {
		other := &n.log
		if n.Raft == nil {
			other = &n.Disk.Log
		}
		for i := range own.Entries {
			e := &own.Entries[i]
			if p, _ := other.at(e.Index); p.EntryID == e.EntryID && p.Digest != e.Digest {
				violate(logMatching, "replicas %d and %d have entry %v, but differ up to it", c.replica, n.ID(), e.EntryID)
			}
		}
	}
}

func (h *History) checkLeaderCompleteness(nodes []*Node) {
	for _, n := range nodes {
		if n.Raft == nil {
			continue
		}
		st := n.Raft.SoftState()
		for _, e := range h.committed {
			if st.Role == core.RoleLeader && e.in <= st.Term && !n.log.covers(e.Position) {
				violate(leaderCompleteness, "replica %d leads term %d, and lacks entry %v, which was committed in term %d",
					n.ID(), st.Term, e.EntryID, e.in)
			}
		}
	}
}

func (h *History) checkStateMachineSafety(c *Claim, p Position) {
	if known := h.committed[p.Index-1]; known.Position != p {
		violate(stateMachineSafety, "replica %d commits entry %v, but entry %v was committed there in term %d",
			c.replica, p.EntryID, known.EntryID, known.in)
	}
}

// checkDurableBeforeSent checks a message as it leaves. A disk with a later term makes every promise of the message
// irrevocable or obsolete.
func (n *Node) checkDurableBeforeSent(m *core.Message) {
	hard, v := &n.Disk.HardState, &m.RequestVoteResponse
	durable := hard.Term >= m.Term
	if hard.Term == m.Term {
		switch last := max(n.Disk.Log.Last().Index, n.Disk.Latest().Index); {
		case m.Kind == core.KindRequestVote && !m.RequestVote.Pre:
			durable = hard.Vote == m.From
		case v.Granted && !v.Pre:
			durable = hard.Vote == m.To
		default:
			durable = max(m.AppendEntriesResponse.Match, m.InstallSnapshotResponse.Match) <= last
		}
	}
	if !durable {
		violate(durableBeforeSent, "replica %d sends %v to replica %d, with term %d, vote %d and entries up to %v on its disk",
			m.From, m, m.To, hard.Term, hard.Vote, n.Disk.Log.Last().EntryID)
	}
}

func checkDurableBeforeElected(c *Claim, nodes []*Node) {
	voted := func(id core.ReplicaID) bool {
		n := find(nodes, id) // A voter that has moved to a later term no longer shows its vote.
		return n != nil && (n.Disk.HardState.Term > c.term || (n.Disk.HardState.Term == c.term && n.Disk.HardState.Vote == c.replica))
	}
	if !spec.Quorum(&c.before, voted) {
		violate(durableBeforeElected, "replica %d is elected in term %d without the durable votes of a quorum", c.replica, c.term)
	}
}

func (h *History) checkDurableBeforeCommitted(c *Claim, p Position, nodes []*Node) {
	holds := func(id core.ReplicaID) bool {
		n := find(nodes, id) // A corrupt disk may have held the entry when it acknowledged it.
		return n != nil && (n.Disk.Log.covers(p) || n.Disk.Latest().Index >= p.Index || n.corrupted)
	}
	if !c.leads || p.Index != h.Committed()+1 {
		violate(durableBeforeCommitted, "replica %d commits entry %v, which no leader has committed", c.replica, p.EntryID)
	}
	// A step may commit a configuration, append the next one, and commit more under that.
	if !spec.Quorum(&c.before, holds) && (p.Index <= c.before.Index || !spec.Quorum(&c.after, holds)) {
		violate(durableBeforeCommitted, "replica %d commits entry %v, which is not on the disks of a quorum", c.replica, p.EntryID)
	}
}

func (s *step) checkReadsCurrent(read core.ReadReady, asked request) {
	if read.Index < asked.floor {
		violate(readsCurrent, "replica %d may answer a read as of index %d, but %d was committed before the read began",
			s.ID(), read.Index, asked.floor)
	}
}

func find(nodes []*Node, id core.ReplicaID) *Node {
	for _, n := range nodes {
		if n.Config.ID == id {
			return n
		}
	}
	return nil
}
