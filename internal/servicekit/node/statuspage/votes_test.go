package statuspage

import (
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// Each replica that cannot vote is reported with a remedy that can work. Recovery may lose writes, so it is advised only without
// a leader, and without a condition only if no replica that is down could end the outage.
func TestReplicasThatCannotVote(t *testing.T) {
	var (
		leads    = node.Status{Role: "leader"}
		follows  = node.Status{Role: "follower"}
		silent   = node.Status{Error: "refused"}
		missing  = node.Status{Role: "follower", Missing: true}
		barred   = node.Status{Role: "follower", Missing: true, CannotVote: true}
		excluded = node.Status{Role: "follower", Missing: true, CannotVote: true, Excluded: true}
	)
	const noLeader = "No replica that answers"
	for name, tt := range map[string]struct {
		voters []node.Status
		want   []string // a part of each problem, in order
	}{
		"excluded":         {[]node.Status{leads, follows, excluded}, []string{"One more failure", "rolled back. While the cluster has a leader, replace replica 3"}},
		"excluded of five": {[]node.Status{leads, follows, excluded, follows, follows}, []string{"kvctl members remove 3"}},
		"being repaired":   {[]node.Status{leads, follows, barred}, []string{"2 of 3 voters can be reached and can vote", "does not happen, replace replica 3"}},
		"known entries":    {[]node.Status{leads, follows, missing}, []string{"3 does not count towards commits"}},
		"the last leader":  {[]node.Status{leads, barred, barred}, []string{"Neither stop the leader", "2 cannot vote", "3 cannot vote"}},
		"a second failure": {[]node.Status{silent, follows, excluded}, []string{noLeader, "Start the voters that do not answer", "3 cannot vote", "1 does not answer"}},
		"three copies":     {[]node.Status{barred, barred, barred}, []string{noLeader, "No leader can be elected", "1 cannot vote", "2 cannot vote", "see recover --help"}},
		"all may vote":     {[]node.Status{missing, follows, follows}, []string{noLeader, "If no leader is elected although"}},
	} {
		c := &Cluster{}
		for i, s := range tt.voters {
			s.Replica = core.ReplicaID(i + 1)
			c.Replicas = append(c.Replicas, &s)
			c.Members = append(c.Members, node.Member{ID: s.Replica, Kind: "voter"})
		}
		c.Own = c.Replicas[1]

		got := c.Problems()
		if !slices.EqualFunc(got, tt.want, func(p Problem, part string) bool { return strings.Contains(p.Text, part) }) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
