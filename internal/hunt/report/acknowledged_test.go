package report

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

func TestWhoHasAcknowledged(t *testing.T) {
	l := leadership{
		id: 3, electionTicks: 10, members: core.Configuration{Voters: []core.ReplicaID{2, 3}, Learners: []core.ReplicaID{1}},
		peers: []core.Progress{{ID: 1, Match: 4}, {ID: 2, Match: 3}, {ID: 3, Match: 4}},
	}
	if got, want := l.acknowledged(), "by r1 (a learner) up to entry 4, by r2 (a voter) up to entry 3"; got != want {
		t.Errorf("it says %q, want %q", got, want)
	}
	if got := l.lacking(3); got != "" {
		t.Errorf("of an entry that all have, it says %q", got)
	}
	if got := l.lacking(4); !strings.Contains(got, "r2 had not") || !strings.Contains(got, "r1 had, but non-voters do not count") {
		t.Errorf("it says %q", got)
	}
	l.peers[1].Missing = true
	if got := l.acknowledged() + l.lacking(3); !strings.Contains(got, "its disk lost entries") || !strings.Contains(got, "r2 had not") {
		t.Errorf("it says %q", got)
	}
}

// A leader is blamed for a commit only if it counted the same voters that it has now.
func TestWhoseCountItWas(t *testing.T) {
	after := core.SoftState{Role: core.RoleLeader, Commit: 5}
	for name, c := range map[string]struct {
		before core.SoftState
		want   bool
	}{
		"it has counted":       {core.SoftState{Role: core.RoleLeader, Commit: 4}, true},
		"nothing is committed": {after, false},
		"it did not lead":      {core.SoftState{Role: core.RoleCandidate, Commit: 4}, false},
		"the members changed":  {core.SoftState{Role: core.RoleLeader, Commit: 4, Configuration: core.EntryID{Term: 1, Index: 2}}, false},
	} {
		if got := countedItself(&c.before, &after); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
