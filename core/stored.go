package core

import (
	"fmt"
	"slices"
	"sort"
)

// The part of the log that is only in storage.
//
// A log that must fit into memory is short, and a follower that falls further behind during each snapshot transfer never
// catches up. So with Config.Fetches, the log continues in storage before the part that is in memory, and the core reads
// entries back when it needs them; see fetch.go. Without Config.Fetches, the log begins after log.base.
//
//	stored.base      stored.compacted      snapshot        log.base           last index
//	    500                800               900             1000                1200
//	     ├──── backlog ─────┼─────────────────┴───────────────┤                   │
//	     ├───────────────── only in storage ──────────────────┼──── in memory ────┤
//
// An entry leaves in three steps. In each, the boundary in parentheses moves to the right, past the entry:
//
//  1. It is dropped from memory (log.base), by an eviction or by a compaction. Afterwards the core keeps only its term.
//  2. It is compacted (stored.compacted). A snapshot covers it, so storage need not recover it after a restart. A leader asks
//     storage to keep it for lagging peers nevertheless, in the backlog.
//  3. It is trimmed from the backlog (stored.base), and the core forgets it; see backlog.go.
//
// In the picture, a peer that needs entry 500 gets the snapshot, one that needs 501 gets fetched entries, and one that needs 1001
// gets entries from memory. The snapshot may also end after log.base.
//
// While any entry is only in storage, the invariants are:
//
//   - stored.base <= stored.compacted <= snapshot, so every entry is either in the snapshot or in the log.
//   - Every entry up to log.base is committed, so it never changes. A term and an index identify an entry (Log Matching), so the
//     core can verify whatever storage returns.
//   - Every entry after the snapshot and up to log.base is durable in the log.
//
// Storage may be unable to return an entry that the snapshot covers: it may give up the backlog at any time, and a compaction
// does not wait for the log's writes. The fetch then fails, and the peer gets the snapshot; see sendableBase.

// Evicted describes entries after the snapshot that storage has not loaded at startup; see State.Evicted.
type Evicted struct {
	// Runs divides the entries from the snapshot to State.Base, in order.
	Runs []Run
	// Configuration is the last configuration among them, or the zero Entry.
	Configuration Entry
}

// Run is a sequence of consecutive entries of one term.
type Run struct {
	Last  EntryID
	Bytes uint64 // the sum of Entry.Bytes
}

// storedLog is what the core knows of the entries up to log.base. It is zero without Config.Fetches.
type storedLog struct {
	// runs divide the entries after base and up to log.base, in order. A run ends where the term changes, and where an eviction
	// ended. For example, with base 500@2 and the runs 600@2 and 1000@3, entries 501-600 have term 2, and 601-1000 have term 3.
	// If there are no runs, no entry is only in storage, and base has no meaning.
	base storedRun
	runs []storedRun
	// compacted is the latest value of Ready.Compact, or the index of a snapshot that has since replaced the log.
	compacted Index
	// reportedKeep is the latest value of Ready.Keep: the backlog's first entry, or zero if it is empty. Only trimBacklog uses it.
	reportedKeep Index
}

// storedRun is the last entry of a Run.
type storedRun struct {
	EntryID
	// bytes is a running total of the sizes of all entries up to here, on the scale of raftLog.baseBytes. Only differences
	// between totals have a meaning.
	bytes uint64
}

// find returns the number of the first run that ends at or after i, or len(s.runs) if there is none.
func (s *storedLog) find(i Index) int {
	return sort.Search(len(s.runs), func(n int) bool { return s.runs[n].Index >= i })
}

// term returns the term of entry i. ok is true from the base to the end of the last run.
func (s *storedLog) term(i Index) (term Term, ok bool) {
	n := s.find(i)
	switch {
	case n == len(s.runs) || i < s.base.Index:
		return 0, false
	case i == s.base.Index:
		return s.base.Term, true
	}
	return s.runs[n].Term, true
}

// conflict returns the last stored entry that may match a log that ends at id: the last whose index and term are both at most
// those of id. It returns id if that precedes the base, and the base if every run's term is too high. There must be runs.
func (s *storedLog) conflict(id EntryID) EntryID {
	if id.Index < s.base.Index {
		return id
	}

	firstTooHigh := sort.Search(len(s.runs), func(n int) bool { return s.runs[n].Term > id.Term })
	if firstTooHigh == 0 {
		return s.base.EntryID
	}
	i := min(s.runs[firstTooHigh-1].Index, id.Index)
	term, _ := s.term(i)
	return EntryID{Term: term, Index: i}
}

// trim forgets the entries up to i, which must be in a run, and makes i the base.
func (s *storedLog) trim(i Index) {
	n := s.find(i)
	if s.runs[n].Index == i {
		s.base = s.runs[n]
		s.runs = s.runs[n+1:]
		return
	}

	// The new base is inside run n. The sizes of single entries are unknown, so it gets the total from the start of that run.
	if n > 0 {
		s.base = s.runs[n-1]
	}
	s.base.EntryID = EntryID{Term: s.runs[n].Term, Index: i}
	s.runs = s.runs[n:]
}

// LogBytesAfter is like BytesAfter, but includes evicted entries. If i is among those, the result may be too high by as
// much as was evicted at once.
func (r *Raft) LogBytesAfter(i Index) uint64 {
	s := &r.stored
	if len(s.runs) == 0 || i >= r.log.base.Index {
		return r.log.bytesAfter(i)
	}

	// Count from the start of the run that holds entry i+1.
	if n := s.find(i + 1); n > 0 {
		return r.log.end.bytes - s.runs[n-1].bytes
	}
	return r.log.end.bytes - s.base.bytes
}

// sendableBase returns the index after which this replica can send entries. A peer whose log ends earlier needs a snapshot.
//
// It is usually the index before the oldest entry that the core knows. But lead.unsendable, which is otherwise zero, can raise
// it. If the fetch of entry 650 fails, handleFetched sets that to 650, so that the leader does not try the read again,
// unless it gets stuck (shouldRetryFetches). InputResync sets it to force a snapshot on a peer. It applies only to entries that
// are not in memory, so it never exceeds log.base, and adds nothing if there are no runs.
func (r *Raft) sendableBase() Index {
	if len(r.stored.runs) == 0 {
		return r.log.base.Index
	}
	return max(r.stored.base.Index, r.lead.unsendable)
}

// handleEvict drops old entries from memory, until at most the given number of bytes remain or no more may be dropped.
func (r *Raft) handleEvict(bytes uint64, out *Ready) {
	if !r.cfg.Fetches {
		return // nothing could read the entries back
	}
	if len(out.Messages) > 0 {
		// The input has also carried Input.Persisted, which Step handles first, and which can make a leader send appends. Those
		// point to entries in memory, and dropping an entry clears it. The host can ask for the eviction again.
		return
	}

	// An entry must be applied, or the state machine still needs it. It must also be durable, or storage cannot return it.
	l := &r.log
	appliedAndDurable := min(l.appliedIndex, l.persistedIndex)
	if appliedAndDurable <= l.base.Index {
		return
	}

	// The last such entry stays too, so that the host can still take a snapshot just before it: that needs the term and digest
	// there, which are known from log.base on. A host whose state machine has its own disk does so. If it has applied 100, it
	// takes a snapshot without data at 99. The core adopts only a later snapshot, so 100 stays free for one with data, should a
	// peer need that.
	mayDropTo := appliedAndDurable - 1

	// The entries after this index fit into the given number of bytes.
	wantsDropTo := l.tail(l.lastIndex(), bytes)

	r.dropFromMemory(min(mayDropTo, wantsDropTo))
}

// dropFromMemory moves log.base forward to an entry that is applied, and is durable in the log or in a snapshot. With
// Config.Fetches, the dropped entries become runs.
func (r *Raft) dropFromMemory(to Index) {
	l := &r.log
	s := &r.stored
	if to <= l.base.Index {
		return
	}

	r.noteCovered(to) // if a snapshot has overtaken the log's writes, the disk is not stalled
	if r.cfg.Fetches {
		if len(s.runs) == 0 {
			s.base = storedRun{l.base, l.baseBytes}
		}
		for last := l.base.Index; last < to; {
			// The run ends with the last entry that has the term of its first one, or at to.
			end := l.conflict(EntryID{Term: l.at(last + 1).Term, Index: to})
			s.runs = append(s.runs, storedRun{end, l.bytesTo(end.Index)})
			last = end.Index
		}
	}
	l.compact(to) // affects only memory
	r.compactConfigurations(to)
}

// compactTo takes steps 1 and 2 together: it drops the entries up to the index to from memory, and lets storage drop those that
// the snapshot covers. Any of them that is still in memory must be applied, and covered by the snapshot.
func (r *Raft) compactTo(to Index, out *Ready) {
	copySentEntries(out) // unlike an eviction, a compaction is not requested again, so it cannot be skipped

	compacted := r.log.base.Index // without Config.Fetches, storage and memory begin at the same entry
	if r.cfg.Fetches {
		compacted = r.stored.compacted
	}
	r.dropFromMemory(to)

	// Storage may drop only what the snapshot covers. After an eviction, to can be later than the snapshot: in the picture, a
	// compaction that leaves memory as it is has to = log.base = 1000, and storage must keep 901-1000.
	covered := min(to, r.snapshot.Index)
	if covered > compacted {
		out.Compact = covered
		if r.cfg.Fetches {
			r.stored.compacted = covered
		}
	}
}

// resumeStored sets up the stored part of the log at startup, when the log in memory is still empty. No backlog survives a
// restart, so the log begins in one of two places, and everything before that counts as compacted:
//
//	st.Evicted   the log begins after                           only in storage
//	nil          log.base, which is at most the snapshot        nothing
//	set          the snapshot, which is earlier than log.base   the entries between those two
func (r *Raft) resumeStored(st *State) {
	s := &r.stored
	if r.cfg.Fetches {
		s.compacted = min(r.log.base.Index, st.Snapshot.Index)
	}
	if st.Evicted == nil {
		return
	}

	s.base.EntryID = st.Snapshot.EntryID
	for _, run := range st.Evicted.Runs {
		r.log.baseBytes += run.Bytes
		s.runs = append(s.runs, storedRun{run.Last, r.log.baseBytes})
	}
	r.log.findEnd() // its total of bytes depends on baseBytes

	// An evicted configuration is later than the snapshot's, so it is the one in effect at log.base.
	if e := &st.Evicted.Configuration; e.Index != 0 {
		r.configurations[0] = mustDecode(e)
	}
}

// checkEvicted verifies that the runs of st.Evicted lead from the snapshot to st.Base, with rising indexes and without a falling
// term, and that its configuration, if any, is a valid entry among them.
func checkEvicted(st *State) error {
	prev := st.Snapshot.EntryID
	for _, run := range st.Evicted.Runs {
		if run.Last.Index <= prev.Index || run.Last.Term < prev.Term {
			return fmt.Errorf("%w: evicted entries up to %v follow %v", ErrState, run.Last, prev)
		}
		prev = run.Last
	}
	if len(st.Evicted.Runs) == 0 || prev != st.Base {
		return fmt.Errorf("%w: the evicted entries end at %v, but the others follow %v", ErrState, prev, st.Base)
	}

	e := &st.Evicted.Configuration
	if e.Index == 0 {
		return nil
	}
	if e.Kind != EntryConfiguration || e.Index <= st.Snapshot.Index || e.Index > st.Base.Index {
		return fmt.Errorf("%w: entry %v is not an evicted configuration", ErrState, e.EntryID)
	}
	if err := checkEntry(e); err != nil {
		return fmt.Errorf("%w: %w", ErrState, err)
	}
	return nil
}

// copySentEntries must precede a change that clears or overwrites entries. Input.Persisted may have made a leader send appends
// earlier in this step, and those share their entries with the log.
func copySentEntries(out *Ready) {
	for i := range out.Messages {
		a := &out.Messages[i].AppendEntries
		a.Entries = slices.Clone(a.Entries)
	}
}
