package confchange

import "github.com/seaworthy-raft/seaworthy/core/ids"

// Replicas with fixed IDs may join in any order, so an ID below the highest one may still be unused. A configuration
// records such gaps by keeping Highest below the highest member: every removed ID is at most Highest, so an ID above it
// that is not a member's was never used. Raising Highest is always safe; it only closes gaps.

// BeginAnyOrder is like Begin, but a new ID need only be above those of all removed members. The IDs that it skips stay
// available to later calls.
func (c *Configuration) BeginAnyOrder(operations []Operation) (Configuration, error) {
	next, err := c.begin(operations, c.Highest)
	if err == nil {
		c.keepGaps(&next)
	}
	return next, err
}

// Retired reports whether id is not a member, and can never become one.
func (c *Configuration) Retired(id ids.ReplicaID) bool { return id <= c.Highest && !c.Has(id) }

// carryGaps keeps the gaps that BeginAnyOrder has left open during the later steps of a change.
func (c *Configuration) carryGaps(next *Configuration) {
	if c.Index != 0 && c.Highest < c.HighestID() {
		c.keepGaps(next)
	}
}

// keepGaps lowers next.Highest as far as the IDs that were retired in c, or that next removes, allow.
func (c *Configuration) keepGaps(next *Configuration) {
	next.Highest = c.Highest
	c.Each(func(id ids.ReplicaID) {
		if !next.Has(id) {
			next.Highest = max(next.Highest, id)
		}
	})
	for next.Has(next.Highest + 1) {
		next.Highest++
	}
}
