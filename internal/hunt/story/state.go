package story

import (
	"github.com/seaworthy-raft/seaworthy/core"
)

// state is the state of a replica at one moment.
type state struct {
	up bool
	core.Status
	terms   []core.EntryID // see Terms
	members string         // describes the configuration in effect
}

// read returns the state of c. It shares what has not changed with s, an earlier state of the same replica.
func (s *state) read(c *core.Raft) state {
	now := state{up: true, terms: s.terms, members: s.members}
	c.ReadStatus(&now.Status)
	if !s.up || now.Last != s.Last || now.First != s.First || now.LastDigest != s.LastDigest {
		now.terms = Terms(c, &now.Status)
	}
	if !s.up || now.Configuration != s.Configuration {
		members := c.Configuration()
		now.members = membersText(&members)
	}
	return now
}

// entry returns the ID of the entry at an index. Its term is zero if the log does not hold that entry, or no longer does.
func (s *state) entry(index core.Index) core.EntryID {
	id := core.EntryID{Index: index}
	if index > s.Last.Index {
		return id
	}
	for _, first := range s.terms {
		if first.Index <= index {
			id.Term = first.Term
		}
	}
	return id
}

// agreed returns the last index up to which the log of s is still that of before.
func (s *state) agreed(before *state) core.Index {
	i := min(s.Last.Index, before.Last.Index)
	for i >= max(s.First, before.First) && s.entry(i) != before.entry(i) {
		i--
	}
	return i
}

// termsMax is the number of terms of one log that are kept.
const termsMax = 64

// Terms returns the first entry of each of the latest terms in the log of c, whose status is st. The last compacted entry
// counts as the first of the log.
func Terms(c *core.Raft, st *core.Status) []core.EntryID {
	var terms []core.EntryID
	for i := st.First - 1; i <= st.Last.Index; {
		term, _, ok := c.Position(i)
		if !ok {
			break
		}
		terms = append(terms, core.EntryID{Term: term, Index: i})

		// Terms never decrease within a log, so a binary search finds the next one.
		same, other := i, st.Last.Index+1
		for other-same > 1 {
			middle := same + (other-same)/2
			if t, _, ok := c.Position(middle); ok && t == term {
				same = middle
			} else {
				other = middle
			}
		}
		i = other
	}
	return terms[max(0, len(terms)-termsMax):]
}
