package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// OnEvict must be called just before replica i may evict entries from memory.
func (c *Checker) OnEvict(i int) {
	if !c.off {
		c.report(c.observe(i))
	}
}

// OnFetched must be called when the disk of replica i has answered f. faulty says that the answer may not reach the
// replica intact.
func (c *Checker) OnFetched(i int, f *replica.Fetch, faulty bool) {
	if c.off {
		return
	}
	// A leader may have ended a snapshot transfer because it expects these entries. If they cannot be read, it rightly
	// starts a new transfer within the same event.
	c.forgetEndedStreams(i)
	c.report(c.checkFetched(i, f, faulty))
}

// checkFetched: a storage returns the committed entries that it is asked for, within the limit, or none.
func (c *Checker) checkFetched(i int, f *replica.Fetch, faulty bool) *violation {
	if faulty || len(f.Entries) == 0 {
		r := &c.replicas[i]
		r.unreadableIndex = max(r.unreadableIndex, f.First)
	}

	chain, bytes := f.PrevDigest, uint64(0)
	for k := range f.Entries {
		e := &f.Entries[k]
		bytes += e.Bytes()
		if e.Index-f.First != core.Index(k) || e.Index > min(f.Last, c.top()) || e.Chain(chain) != c.committed[e.Index].digest ||
			(k > 0 && bytes > f.BytesMax) {
			return c.violation(i, PropertyStateMachineSafety,
				"it asks its storage for at most %d bytes of the committed entries %d to %d, and gets %v with digest %#x as number %d, after %d bytes",
				f.BytesMax, f.First, f.Last, e.EntryID, e.Chain(chain), k+1, bytes-e.Bytes())
		}
		chain = e.Digest
	}
	return nil
}
