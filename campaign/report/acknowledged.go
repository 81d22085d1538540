package report

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// leadership is what a leader knows of all replicas, itself included. Their logs do not show it: an entry counts only once it is acknowledged.
type leadership struct {
	id            core.ReplicaID
	members       core.Configuration
	peers         []progress.Progress
	electionTicks uint32
}

// leadership returns nil if the replica does not lead, and for any step but the last one of the run, when the core is no longer as it was.
func (r *Recorder) leadership(replica int, step uint64) *leadership {
	s := &r.replicas[replica]
	if s.core == nil || step != r.step || s.last.Role != core.RoleLeader {
		return nil
	}
	l := &leadership{id: s.last.ID, members: s.core.Configuration(), electionTicks: s.core.Settings().ElectionTicks}
	s.core.Peers(func(p *progress.Progress) { l.peers = append(l.peers, *p) })
	return l
}

// acknowledged returns a line about what the others have acknowledged to a leader.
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
		who := "no member"
		if l.members.Votes(p.ID) {
			who = "a voter"
		} else if l.members.Has(p.ID) {
			who = "a learner"
		}
		if p.QuietTicks >= l.electionTicks {
			who += "; no answer for an election timeout or more"
		}
		what := fmt.Sprintf("up to entry %d", p.Match)
		if p.Lost || p.Missing {
			what = "nothing that counts, as its disk has lost entries"
		} else if p.Match == 0 {
			what = "nothing"
		}
		parts = append(parts, fmt.Sprintf("by %s (%s) %s", named(p.ID), who, what))
	}
	return strings.Join(parts, ", ")
}

// committedAlone says so if a leader has committed in this step what no majority has acknowledged.
func (r *Recorder) committedAlone(replica int, step uint64) string {
	before, after := r.looksAround(step)
	l := r.leadership(replica, step)
	if l == nil || !countedItself(&before[replica].SoftState, &after[replica].SoftState) {
		return ""
	}
	return l.lacking(after[replica].Commit)
}

// countedItself reports whether a leader has raised its commit index in a step by counting the voters that it has now. If it did not lead
// before, or the members have changed, another majority may have counted.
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

// lacking says who has an entry and who has not, unless a majority has acknowledged it.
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
	text := fmt.Sprintf("Replica %d has committed entry %d, which no majority of the voters had acknowledged: %s had not.",
		l.id, index, strings.Join(lack, ", "))
	if len(others) > 0 {
		text += fmt.Sprintf(" %s had, but must not be counted, having no vote.", strings.Join(others, ", "))
	}
	return text
}
