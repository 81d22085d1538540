package datadir

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The log may be as large as the state, so the commands that work on a stopped replica never hold it in memory.
const (
	// offlineLoadBytes is their wal.Options.LoadBytes. They read all committed entries back, a page at a time.
	offlineLoadBytes = 1
	pageBytes        = 4 << 20
)

// openLog is a storage that has been opened while no replica runs.
type openLog struct {
	replica.Storage
	// state may lack entries; see core.State.Evicted.
	state core.State
	seq   uint64 // of the latest write
}

func openStorage(s replica.Storage) (*openLog, error) {
	opened, err := s.Open()
	return &openLog{Storage: s, state: opened.State}, err
}

// write numbers a write, and makes it durable.
func (l *openLog) write(w *replica.Write) error {
	l.seq++
	w.Seq = l.seq
	err := l.Append(w)
	if err != nil {
		return err
	}
	return l.Sync(w.Seq)
}

// entries yields the entries after the snapshot and after index i, committed or not. An error is the last item.
func (l *openLog) entries(i core.Index) iter.Seq2[core.Entry, error] {
	return func(yield func(core.Entry, error) bool) {
		st := &l.state
		next := max(i, st.Snapshot.Index) + 1
		for st.Evicted != nil && next <= st.Base.Index {
			page, err := l.fetch(next)
			if err != nil {
				yield(core.Entry{}, err)
				return
			}
			for _, e := range page {
				if !yield(e, nil) {
					return
				}
			}
			next += core.Index(len(page))
		}

		for _, e := range st.Entries {
			if e.Index >= next && !yield(e, nil) {
				return
			}
		}
	}
}

// fetch reads and verifies a page of evicted entries.
func (l *openLog) fetch(first core.Index) ([]core.Entry, error) {
	f := &replica.Fetch{BytesMax: pageBytes}
	f.First = first
	f.Last = l.state.Base.Index
	l.seq++
	err := l.Append(&replica.Write{Seq: l.seq, Fetch: f})
	if err != nil || len(f.Entries) == 0 {
		err = cause.EntriesUnreadable.Mark(cmp.Or(err, f.Err, replica.ErrCorrupt))
		return nil, fmt.Errorf("server: entry %d cannot be read from the log: %w", first, err)
	}

	chain := f.PrevDigest
	for i := range f.Entries {
		e := &f.Entries[i]
		if e.Digest != e.Chain(chain) {
			return nil, fmt.Errorf("%w: entry %v does not match its digest", replica.ErrCorrupt, e.EntryID)
		}
		chain = e.Digest
	}
	return f.Entries, nil
}

// outline returns the state with only the entries that decisions depend on: the configurations, the last entry, and the
// one that a state machine has applied last. It reads the whole log.
func (l *openLog) outline(applied core.Index) (*core.State, error) {
	st := &core.State{HardState: l.state.HardState, Snapshot: l.state.Snapshot}
	var last core.Entry
	for e, err := range l.entries(0) {
		if err != nil {
			return nil, err
		}
		last = e
		if e.Kind == core.EntryConfiguration || e.Index == applied {
			e.Data = slices.Clone(e.Data) // it would keep its page in memory
			st.Entries = append(st.Entries, e)
			last = core.Entry{}
		}
	}

	if last.Index != 0 {
		st.Entries = append(st.Entries, last)
	}
	return st, nil
}
