package report

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
)

// leadership is a leader's view of every replica's progress, including its own. The logs alone do not show this,
// because an entry counts toward a quorum only once it is acknowledged.
type leadership struct {
	id            core.ReplicaID
	members       core.Configuration
	peers         []core.Progress
	electionTicks uint32
}

// leadership returns the leader's view. It returns nil if the replica is not a leader, or if step is not the last step
// of the run, because the core has changed since then.
func (r *Recorder) leadership(replica int, step uint64) *leadership {
	s := &r.replicas[replica]
	if s.core == nil || step != r.step || s.last.Role != core.RoleLeader {
		return nil
	}
	l := &leadership{id: s.last.ID, members: s.core.Configuration(), electionTicks: s.core.Settings().ElectionTicks}
	s.core.Peers(func(p *core.Progress) { l.peers = append(l.peers, *p) })
	return l
}

// acknowledged returns a timeline line that lists what each peer has acknowledged to a leader.
func (r *Recorder) acknowledged(replica int, step uint64) []line {
	l := r.leadership(replica, step)
	if l == nil || len(l.peers) < 2 {
		return nil
	}
	return []line{r.line(step, r.at, fmt.Sprintf("Acknowledged to replica %d in this term: %s.", replica+1, l.acknowledged()))}
}

func (l *leadership) acknowledged() string {
	var parts []string
	for i := range l.peers {
		p := &l.peers[i]
		if p.ID == l.id {
			continue
		}
		who := "not a member"
		if l.members.Votes(p.ID) {
			who = "a voter"
		} else if l.members.Has(p.ID) {
			who = "a learner"
		}
		if p.QuietTicks >= l.electionTicks {
			who += "; no response for at least an election timeout"
		}
		what := fmt.Sprintf("up to entry %d", p.Match)
		if p.Lost || p.Missing {
			what = "nothing that counts, because its disk lost entries"
		} else if p.Match == 0 {
			what = "nothing"
		}
		parts = append(parts, fmt.Sprintf("by %s (%s) %s", named(p.ID), who, what))
	}
	return strings.Join(parts, ", ")
}

// committedAlone returns an explanation if, in this step, a leader committed an entry that no majority had
// acknowledged. Otherwise it returns "".
func (r *Recorder) committedAlone(replica int, step uint64) string {
	before, after := r.looksAround(step)
	l := r.leadership(replica, step)
	if l == nil || !countedItself(&before[replica].SoftState, &after[replica].SoftState) {
		return ""
	}
	return l.lacking(after[replica].Commit)
}

// countedItself reports whether a leader advanced its commit index in a step by counting its current voters. If it was
// not the leader before the step, or the configuration changed, a different majority may have applied.
func countedItself(before, after *core.SoftState) bool {
	return before.Role == core.RoleLeader && after.Commit > before.Commit && after.Configuration == before.Configuration
}

// reached returns the last entry that a majority of the voters has acknowledged.
func (l *leadership) reached() core.Index {
	match := map[core.ReplicaID]uint64{}
	for i := range l.peers {
		if p := &l.peers[i]; !p.Missing {
			match[p.ID] = uint64(p.Match)
		}
	}
	return core.Index(l.members.Joint().Reached(func(id core.ReplicaID) uint64 { return match[id] }))
}

// lacking names the voters that have not acknowledged an entry, and the non-voters that have. It returns "" if a
// majority has acknowledged the entry.
func (l *leadership) lacking(index core.Index) string {
	if l.reached() >= index {
		return ""
	}
	var lack, others []string
	for i := range l.peers {
		p := &l.peers[i]
		switch has := !p.Missing && p.Match >= index; {
		case !has && l.members.Votes(p.ID):
			lack = append(lack, named(p.ID))
		case has && !l.members.Votes(p.ID):
			others = append(others, named(p.ID))
		}
	}
	text := fmt.Sprintf("Replica %d committed entry %d before a majority of the voters had acknowledged it: %s had not.",
		l.id, index, strings.Join(lack, ", "))
	if len(others) > 0 {
		text += fmt.Sprintf(" %s had, but non-voters do not count.", strings.Join(others, ", "))
	}
	return text
}
