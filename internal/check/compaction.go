package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
)

// This file checks PropertyCompaction. When a replica has taken a snapshot, it drops the entries that the snapshot covers,
// except for some trailing ones, from which slow followers can catch up. Too many waste memory. Too few make the leader send a
// snapshot where a few entries would do.
//
//	             base                   end
//	── dropped ───┼────── trailing ──────┼── not in the snapshot ──┤
//
// The replica must keep as many trailing entries as fit their limit. For example, with entries of 40 bytes and a limit of 100,
// it keeps exactly two.

// checkCompaction checks the log of replica i, whose latest snapshot has changed since the previous observation.
// st is its status now, and r.st is still the previous one.
func (c *Checker) checkCompaction(i int, st *core.Status) *violation {
	r := &c.replicas[i]
	end, base := st.Snapshot.Index, st.First-1

	// The snapshot is the replica's own if it is the last that the replica has begun, and no leader has sent one at that index.
	own := end == r.pace.own.index && end != r.stored.receivedIndex
	isNew := end > r.st.Snapshot.Index
	if !own || !isNew {
		// The rule holds only for a new snapshot of its own. A leader's snapshot replaces the log, or leaves it as it is.
		return c.excuse(exempt.TailOfReceivedSnapshot)
	}
	if base > end {
		return c.excuse(exempt.TailEvicted) // it has evicted entries beyond the snapshot from memory, so none trail
	}

	limit := c.trailingBytesMax(i, end)
	if trailing := c.sizes.between(base, end); trailing > limit {
		return c.violation(i, PropertyCompaction,
			"with a snapshot up to entry %d it keeps the log after %d, which is %d bytes before the snapshot; want at most %d",
			end, base, trailing, limit)
	}

	if base < r.st.First {
		return nil // st.First has not risen: it has dropped nothing, so it could not have kept more
	}
	// The entry at base is the last one dropped. It must not have fitted.
	if longer := c.sizes.between(base-1, end); longer <= limit {
		return c.violation(i, PropertyCompaction,
			"with a snapshot up to entry %d it drops the log up to %d, but with that entry %d bytes before the snapshot would stay, of %d that are to be kept",
			end, base, longer, limit)
	}
	return nil
}

// trailingBytesMax returns the limit on the trailing entries of replica i, for a snapshot up to end. That is
// Limits.TrailingBytes. But a peer that is receiving an older snapshot needs the entries after it, or else it would need the next
// snapshot at once. So those are kept too. The core reuses Limits.UnappliedBytes as the limit on their size.
func (c *Checker) trailingBytesMax(i int, end core.Index) uint64 {
	raft := c.replicas[i].core

	oldestSent := end
	raft.Peers(func(p *core.Progress) {
		if p.State == core.ProgressSnapshot {
			oldestSent = min(oldestSent, p.Stream.ID.Index)
		}
	})

	limits := raft.Settings().Limits
	forPeers := min(c.sizes.between(oldestSent, end), limits.UnappliedBytes)
	return max(limits.TrailingBytes, forPeers)
}

// entrySizes holds, by index, the total size of the committed entries up to there. It ends with the last entry that any
// state machine has been handed. New creates it with one element, the zero for index 0.
type entrySizes []uint64

// extend adds those of the committed entries that s does not have yet. There is never a gap before them: a state machine receives
// entries in order, from its own state or from a snapshot, and some state machine was handed all that those cover. A cluster
// that is restored from a backup at a new index would break that assumption, and all later entries would count as zero bytes.
func (s *entrySizes) extend(entries []core.Entry) {
	for k := range entries {
		e := &entries[k]
		if e.Index == core.Index(len(*s)) {
			*s = append(*s, (*s)[e.Index-1]+e.Bytes())
		}
	}
}

// between returns the size of the entries after from, up to and including to. Entries beyond the end of s count as zero.
func (s entrySizes) between(from, to core.Index) uint64 {
	known := core.Index(len(s) - 1)
	return s[min(to, known)] - s[min(from, known)]
}
