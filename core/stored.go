package core

import (
	"fmt"
	"sort"

	"github.com/seaworthy-raft/seaworthy/core/progress"
)

// With Config.Fetches, the log continues in storage before the part that is in memory:
//
//	stored.base      compacted   snapshot              log.base            last
//	     ├─ backlog ─────┼──────────┼──── evicted ─────────┼─── in memory ───┤
//
// InputEvict moves log.base forward, even past the snapshot. The backlog is the part of the compacted log that a leader's
// peers still need. Storage need not recover it, and may give it up at any time. The core reads both parts through
// Ready.Fetches; see fetch.go.
//
// All these entries are committed, and the core keeps only their terms. A term and an index identify an entry (Log
// Matching), so it can verify whatever storage returns.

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

// storedLog is what the core knows of the entries before log.base. It is zero without Config.Fetches.
type storedLog struct {
	// runs end at log.base, and begin after base. If there are none, base has no meaning.
	base storedRun
	runs []storedRun
	// compacted and reportedKeep are the latest values of Ready.Compact and Ready.Keep.
	compacted, reportedKeep Index
}

// storedRun is the end of a Run.
type storedRun struct {
	EntryID
	bytes uint64 // of all entries up to here, counted like raftLog.baseBytes
}

// find returns the position of the run that holds i, or of the first one if i precedes it.
func (s *storedLog) find(i Index) int {
	return sort.Search(len(s.runs), func(n int) bool { return s.runs[n].Index >= i })
}

// term returns the term at i. ok is true from the base to the end of the last run.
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

// conflict is like raftLog.conflict. There must be runs.
func (s *storedLog) conflict(id EntryID) EntryID {
	if id.Index < s.base.Index {
		return id
	}
	n := sort.Search(len(s.runs), func(n int) bool { return s.runs[n].Term > id.Term })
	if n == 0 {
		return s.base.EntryID
	}
	i := min(s.runs[n-1].Index, id.Index)
	term, _ := s.term(i)
	return EntryID{Term: term, Index: i}
}

// trim forgets the entries up to i, which must be in a run.
func (s *storedLog) trim(i Index) {
	n := s.find(i)
	if s.runs[n].Index == i {
		s.base, s.runs = s.runs[n], s.runs[n+1:]
		return
	}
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
	if n := s.find(i + 1); n > 0 {
		return r.log.end.bytes - s.runs[n-1].bytes
	}
	return r.log.end.bytes - s.base.bytes
}

// sendableBase returns the position after which this replica can send entries. A peer whose log ends earlier needs a snapshot.
func (r *Raft) sendableBase() Index {
	if len(r.stored.runs) == 0 {
		return r.log.base.Index
	}
	return max(r.stored.base.Index, r.lead.unsendable)
}

// handleEvict drops old entries from memory, until at most bytes remain. It keeps those that are not applied or not
// durable, and one more, because a marker is taken one entry before the last applied one.
func (r *Raft) handleEvict(bytes uint64, out *Ready) {
	l := &r.log
	end := min(l.appliedIndex, l.persistedIndex)
	if !r.cfg.Fetches || end <= l.base.Index || len(out.Messages) > 0 { // a message may point into the log
		return
	}
	r.dropFromMemory(min(end-1, l.tail(l.lastIndex(), bytes)))
}

// dropFromMemory moves the base of the log forward to an applied entry.
func (r *Raft) dropFromMemory(to Index) {
	l, s := &r.log, &r.stored
	if to <= l.base.Index {
		return
	}

	r.noteCovered(to)
	if r.cfg.Fetches {
		if len(s.runs) == 0 {
			s.base = storedRun{l.base, l.baseBytes}
		}
		for last := l.base.Index; last < to; {
			end := l.conflict(EntryID{Term: l.at(last + 1).Term, Index: to})
			s.runs = append(s.runs, storedRun{end, l.bytesTo(end.Index)})
			last = end.Index
		}
	}
	l.compact(to)
	r.compactConfigurations(to)
}

// compactTo drops the entries up to an applied one from memory, and from storage as far as the snapshot covers them.
func (r *Raft) compactTo(to Index, out *Ready) {
	compacted := r.log.base.Index
	if r.cfg.Fetches {
		compacted = r.stored.compacted
	}
	r.dropFromMemory(to)

	if to = min(to, r.snapshot.Index); to > compacted {
		out.Compact = to
		if r.cfg.Fetches {
			r.stored.compacted = to
		}
	}
}

// trimBacklog forgets the compacted entries that no peer needs, and tells storage what remains. A peer that has long
// been silent loses its backlog at the next compaction.
func (r *Raft) trimBacklog(out *Ready) {
	s, keep := &r.stored, Index(0)
	if len(s.runs) > 0 && s.base.Index < s.compacted {
		to := s.compacted
		for i := range r.lead.peers {
			p := &r.lead.peers[i]
			gone := out.Compact != 0 && p.QuietTicks >= 2*r.cfg.ElectionTicks
			if has, needs := r.backlogOf(p); needs && !gone {
				to = min(to, has)
			}
		}

		// Each change is a write, so in between compactions only whole runs go.
		if to > s.base.Index && (out.Compact != 0 || to == s.compacted || to >= s.runs[0].Index) {
			s.trim(to)
		}
		if s.base.Index < s.compacted {
			keep = s.base.Index + 1
		}
	}

	if keep != s.reportedKeep {
		s.reportedKeep = keep
		out.KeepSet, out.Keep = true, keep
	}
}

// backlogOf returns the position after which p will need entries. needs is false if it gets none, or needs a snapshot
// that has not begun.
func (r *Raft) backlogOf(p *progress.Progress) (has Index, needs bool) {
	has = p.Next - 1
	if p.State == progress.Snapshot {
		has = p.Stream.ID.Index
	}
	if p.ID == r.cfg.ID || p.Lost || has < r.sendableBase() {
		return 0, false
	}

	if p.State == progress.Replicate || (p.State == progress.Probe && p.Match > 0) { // what is in flight may be lost
		has = p.Match
	}
	return max(has, r.sendableBase()), true
}

// resumeStored sets up the stored part of the log at startup, when the log in memory is still empty.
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
	r.log.findEnd()
	if e := &st.Evicted.Configuration; e.Index != 0 {
		r.configurations[0] = mustDecode(e)
	}
}

// checkEvicted verifies that st.Evicted leads from the snapshot to the base.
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
