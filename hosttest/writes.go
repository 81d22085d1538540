package hosttest

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// history lists the writes that the core of one process has asked for, and says which of them a disk reflects.
type history struct {
	// writes[0] stands for the state at the start, and the others are numbered from 1.
	writes []write
	// links has every position that was ever in the log.
	links map[position]link
	// reports gives the first write that a report describes.
	reports map[core.Persisted]int
}

// write is the write of one Ready.
type write struct {
	number int
	hard   core.HardState
	last   position // the end of the log after the write

	reset             bool
	truncate, compact core.Index
	entries           int
}

type link struct {
	previous position // the position itself, at the base of a log
	write    int      // the latest one that appended it
}

// noWrite is the result of a search for a state that no write explains.
const noWrite = -1

func newHistory(st *core.State, found *image) history {
	h := history{
		writes:  []write{{hard: found.hard, last: found.last}},
		links:   map[position]link{found.base: {previous: found.base}},
		reports: map[core.Persisted]int{},
	}
	h.link(found.base, st.Entries, 0)
	return h
}

// link records that a write has appended entries after a position, and returns the new end of the log.
func (h *history) link(after position, entries []core.Entry, write int) position {
	for i := range entries {
		at := positionOf(&entries[i])
		h.links[at] = link{previous: after, write: write}
		after = at
	}
	return after
}

// add records the write of a Ready, and returns it.
func (h *history) add(out *core.Ready) write {
	w := write{number: len(h.writes), hard: out.HardState, last: h.writes[h.latest()].last,
		reset: out.Reset, truncate: out.Truncate, compact: out.Compact, entries: len(out.Entries)}
	if out.Reset {
		w.last = position{out.Restore.EntryID, out.Restore.Digest}
		h.links[w.last] = link{previous: w.last, write: w.number}
	}
	if out.Truncate != 0 {
		w.last = h.rewind(w.last, out.Truncate-1)
	}
	w.last = h.link(w.last, out.Entries, w.number)
	h.writes = append(h.writes, w)

	report := core.Persisted{Log: out.LogMark, Term: out.HardState.Term, Vote: out.HardState.Vote}
	if h.reports[report] == 0 {
		h.reports[report] = w.number
	}
	return w
}

func (h *history) latest() int { return len(h.writes) - 1 }

// rewind returns the position at an index of the log that ends at last. It stops at the ends of that log.
func (h *history) rewind(last position, index core.Index) position {
	for last.Index > index && h.links[last].previous != last {
		last = h.links[last].previous
	}
	return last
}

// hardStateUpTo returns the latest write, from first on, whose hard state is on the disk, or noWrite.
func (h *history) hardStateUpTo(disk *image, first int) int {
	for n := h.latest(); n >= first; n-- {
		if h.writes[n].hard == disk.hard {
			return n
		}
	}
	return noWrite
}

// logUpTo returns the latest write, from first on, whose changes to the log are all on the disk, or noWrite. The disk may
// also hold a part of the next write.
func (h *history) logUpTo(disk *image, first int) int {
	for n := h.latest(); n >= first; n-- {
		w := &h.writes[n]
		if w.last == disk.last || h.replacedBySnapshot(w.last, disk) {
			return n
		}
		if n > first && h.endsWithin(w, disk.last) {
			return n - 1
		}
	}
	return noWrite
}

// replacedBySnapshot reports whether recovery drops the log that ends at last, because that log ends before the disk's
// snapshot or contradicts it.
func (h *history) replacedBySnapshot(last position, disk *image) bool {
	snapshot := disk.snapshotPosition()
	if disk.last != snapshot {
		return false
	}
	at := h.rewind(last, snapshot.Index)
	return at.Index <= snapshot.Index && at != snapshot
}

// endsWithin reports whether a part of w leaves a log that ends at last.
func (h *history) endsWithin(w *write, last position) bool {
	l, known := h.links[last]
	if !known {
		return false
	}
	partlyTruncated := w.truncate != 0 && last.Index >= w.truncate-1 &&
		h.rewind(h.writes[w.number-1].last, last.Index) == last
	return partlyTruncated || l.write == w.number
}

func (w write) String() string {
	if w.number == 0 {
		return fmt.Sprintf("the state at the start (%s, a log up to %v)", hardText(w.hard), w.last.EntryID)
	}

	text := fmt.Sprintf("write %d (%s", w.number, hardText(w.hard))
	if w.reset {
		text += ", Reset"
	}
	if w.truncate != 0 {
		text += fmt.Sprintf(", Truncate %d", w.truncate)
	}
	if w.entries > 0 {
		text += fmt.Sprintf(", Entries from %d", w.last.Index+1-core.Index(w.entries))
	}
	if w.compact != 0 {
		text += fmt.Sprintf(", Compact %d", w.compact)
	}
	return text + fmt.Sprintf(", a log up to %v)", w.last.EntryID)
}
