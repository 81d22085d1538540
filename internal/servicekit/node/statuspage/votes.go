package statuspage

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
)

// A replica whose disk has lost acknowledged entries still answers, and its role is follower, so only the problems of this file
// show that the cluster tolerates one failure less. core/missing.go and core/lost.go have the rules.

// voterCount counts the voters of a cluster by what they can contribute to an election.
type voterCount struct {
	all int
	// silent do not answer, and barred answer that they cannot vote.
	silent, barred int
}

func (c *Cluster) countVoters() (n voterCount) {
	for _, s := range c.Replicas {
		if c.member(s.Replica).Kind != "voter" {
			continue
		}
		n.all++
		if s.Error != "" {
			n.silent++
		} else if s.CannotVote {
			n.barred++
		}
	}
	return n
}

// checkQuorum reports that the voters have no quorum, or none to spare.
func (c *Cluster) checkQuorum(p *problems) {
	n := c.countVoters()
	able, quorum := n.all-n.silent-n.barred, n.all/2+1
	if able == n.all || able > quorum {
		return
	}

	count := fmt.Sprintf("Only %d of %d voters can be reached.", able, n.all)
	if n.barred > 0 {
		count = fmt.Sprintf("Only %d of %d voters can be reached and can vote.", able, n.all)
	}
	needs := fmt.Sprintf("A quorum needs %d.", quorum)
	const recovery = "stop all replicas, and run recover for the one with the newest log. Leave the others that cannot vote out of --voters."
	switch {
	case able == quorum:
		p.add(critical, count, "One more failure stops the cluster.")
	case n.barred == 0:
		p.add(critical, count, needs)
	case Leader(c.Replicas) != 0: // it may still repair them
		p.add(critical, count, needs, "Neither stop the leader nor transfer leadership, because no other could be elected.")
	case able+n.silent >= quorum:
		p.add(critical, count, needs, "Start the voters that do not answer. If they are lost permanently,", recovery)
	default:
		p.add(critical, count, needs, "No leader can be elected, so", recovery)
	}
}

// checkVote reports a replica that has lost acknowledged entries, with the remedy.
func (c *Cluster) checkVote(p *problems, name string, s *node.Status) {
	replace := fmt.Sprintf("replace replica %d: run kvctl members remove %[1]d, and add a replica with a new id and an empty directory.", s.Replica)

	// Both a repair and a change of members need a leader.
	remedy := "If that does not happen, " + replace
	if Leader(c.Replicas) == 0 {
		remedy = "If no leader is elected although all surviving replicas run, see recover --help."
	}

	switch {
	case s.Excluded:
		p.add(critical, name, "cannot vote and gets no entries, because a leader has found that its disk was wiped or rolled back.",
			"While the cluster has a leader,", replace)
	case s.CannotVote:
		p.add(warning, name, "cannot vote until a leader has sent it the entries that its disk has lost.", remedy)
	case s.Missing:
		p.add(warning, name, "does not count towards commits, and may be unable to vote, until a leader has sent it the entries",
			"that its disk has lost.", remedy)
	}
}
