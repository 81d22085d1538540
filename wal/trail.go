package wal

import (
	"slices"
	"sort"

	"github.com/seaworthy-raft/seaworthy/core"
)

// trail holds the positions of the log's entries, which is all that the log needs of them after recovery. The digests
// are paged, so they grow without copying and compaction frees memory. The other fields are run-length encoded, because
// a busy log has thousands of entries per tick.
type trail struct {
	pages    [][]uint64 // each has trailPage digests; the last may have fewer
	gone     int        // number of compacted digests in the first page
	count    int
	freePage []uint64
	runs     []trailRun
}

// trailRun begins a sequence of positions with one term, one time and consecutive indexes.
type trailRun struct {
	from int // negative if the beginning has been compacted
	core.EntryID
	time uint64
}

const trailPage = 128

func (r *trailRun) at(i int, digest uint64) position {
	return position{core.EntryID{Term: r.Term, Index: r.Index + core.Index(i-r.from)}, digest, r.time}
}

// runsBefore returns the number of runs that begin before position i.
func (t *trail) runsBefore(i int) int {
	if n := len(t.runs); n == 0 || t.runs[n-1].from < i {
		return n
	}
	return sort.Search(len(t.runs), func(k int) bool { return t.runs[k].from >= i })
}

func (t *trail) at(i int) position {
	paged := i + t.gone
	return t.runs[t.runsBefore(i+1)-1].at(i, t.pages[paged/trailPage][paged%trailPage])
}

func (t *trail) add(p position) {
	if n := len(t.runs); n == 0 || t.runs[n-1].at(t.count, p.digest) != p {
		t.runs = append(t.runs, trailRun{t.count, p.EntryID, p.time})
	}
	last := len(t.pages) - 1
	if last < 0 || len(t.pages[last]) == trailPage {
		if t.freePage == nil {
			t.freePage = make([]uint64, 0, trailPage)
		}
		t.pages, t.freePage = append(t.pages, t.freePage), nil
		last++
	}
	t.pages[last] = append(t.pages[last], p.digest)
	t.count++
}

// keep drops all but the first n.
func (t *trail) keep(n int) {
	t.count, t.runs = n, t.runs[:t.runsBefore(n)]
	n += t.gone
	for last := len(t.pages) - 1; last >= 0 && n <= last*trailPage; last-- {
		t.freePage, t.pages = t.pages[last][:0], t.pages[:last]
	}
	if last := len(t.pages) - 1; last >= 0 {
		t.pages[last] = t.pages[last][:n-last*trailPage]
	}
}

// drop drops the first n.
func (t *trail) drop(n int) {
	t.runs = slices.Delete(t.runs, 0, max(t.runsBefore(n+1)-1, 0))
	for i := range t.runs {
		t.runs[i].from -= n
	}
	t.count -= n
	t.gone += n
	whole := t.gone / trailPage
	if whole == 0 {
		return
	}
	t.freePage = t.pages[0][:0]
	rest := copy(t.pages, t.pages[whole:])
	clear(t.pages[rest:])
	t.pages, t.gone = t.pages[:rest], t.gone%trailPage
}
