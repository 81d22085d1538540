package patience

import "github.com/seaworthy-raft/seaworthy/core"

const (
	// voteTimeouts is how long the core waits for a vote that a pre-vote has promised, in election timeouts.
	voteTimeouts = 10
	// doublingsMax limits that wait to 325 election timeouts. A disk that takes longer for a vote counts as hung.
	doublingsMax = 6
)

// Candidacy backs off a candidate that gives up before a slow voter has stored its vote. Each new term costs that voter
// another write, so with a constant wait no election would ever end.
//
// The core's patience does not reach that far, so Candidacy slows the candidate's clock instead. That is safe, because a
// candidate holds no lease, and log time may lag. It affects only the second half of the wait, which no ordinary election
// reaches. The zero value is ready for use.
type Candidacy struct {
	term      core.Term
	waited    uint64 // the ticks that the candidate of that term has got
	withheld  uint32 // elapsed ticks that do not add up to a slow one yet
	doublings int    // the candidacies that have expired since there was a leader
}

// Ticks returns how many of the elapsed ticks to give to a replica with that state and election timeout.
func (c *Candidacy) Ticks(st core.SoftState, timeout, elapsed uint32) uint32 {
	if st.Leader != 0 {
		*c = Candidacy{}
	}
	if st.Role != core.RoleCandidate {
		return elapsed
	}

	wait := voteTimeouts * uint64(timeout)
	if st.Term != c.term {
		if c.waited >= wait {
			c.doublings = min(c.doublings+1, doublingsMax)
		}
		*c = Candidacy{term: st.Term, doublings: c.doublings}
	}

	ticks := elapsed
	if c.waited >= wait/2 {
		c.withheld += elapsed
		ticks = c.withheld >> c.doublings
		c.withheld -= ticks << c.doublings
	}
	c.waited += uint64(ticks)
	return ticks
}
