package replica

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Order validates the sequence of writes for a Storage implementation, as Storage.Append requires.
type Order struct {
	// base and tail delimit the log, and latest is the index of the latest snapshot, as of the last write, whether
	// durable or not. seq is that write's Seq.
	base, tail, latest core.Index
	seq                uint64
}

// NewOrder returns an Order for the writes that follow the recovered state o.
func NewOrder(o *Opened) Order {
	st := &o.State
	return Order{base: st.Base.Index, tail: st.Base.Index + core.Index(len(st.Entries)), latest: st.Snapshot.Index}
}

// Latest returns the index of the latest snapshot.
func (o *Order) Latest() core.Index { return o.latest }

// TakeSnapshot records that the next write makes the snapshot at index i the latest.
func (o *Order) TakeSnapshot(i core.Index) { o.latest = i }

// Take validates and records the next write. If w is out of order, Take returns ErrWriteOrder and changes nothing.
func (o *Order) Take(w *Write) error {
	if w.Seq <= o.seq {
		return fmt.Errorf("%w: write %d after write %d", ErrWriteOrder, w.Seq, o.seq)
	}
	base, tail := o.base, o.tail
	if w.Reset {
		if w.ResetTo.Index > o.latest {
			return fmt.Errorf("%w: reset to %v, but the latest snapshot is at %d", ErrWriteOrder, w.ResetTo.EntryID, o.latest)
		}
		base, tail = w.ResetTo.Index, w.ResetTo.Index
	}
	if w.Truncate != 0 {
		if w.Truncate <= base || w.Truncate > tail+1 {
			return fmt.Errorf("%w: truncation from %d, but the log goes from %d to %d", ErrWriteOrder, w.Truncate, base+1, tail)
		}
		tail = w.Truncate - 1
	}
	for i := range w.Entries {
		if w.Entries[i].Index != tail+1 {
			return fmt.Errorf("%w: entry %v after a log that ends at %d", ErrWriteOrder, w.Entries[i].EntryID, tail)
		}
		tail++
	}
	if w.Compact > base {
		if w.Compact > o.latest || w.Compact > tail {
			return fmt.Errorf("%w: compaction up to %d, but the latest snapshot is at %d and the log ends at %d",
				ErrWriteOrder, w.Compact, o.latest, tail)
		}
		base = w.Compact
	}
	o.base, o.tail, o.seq = base, tail, w.Seq
	return nil
}
