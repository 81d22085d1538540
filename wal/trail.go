package wal

// trail holds the positions of the log's entries, which is all that the log needs of them after recovery. It is paged,
// so it grows without copying and compaction frees memory.
type trail struct {
	pages [][]position // each has trailPage positions; the last may have fewer
	gone  int          // number of compacted positions in the first page
	count int
	spare []position
}

const trailPage = 128

func (t *trail) at(i int) *position {
	i += t.gone
	return &t.pages[i/trailPage][i%trailPage]
}

func (t *trail) add(p position) {
	last := len(t.pages) - 1
	if last < 0 || len(t.pages[last]) == trailPage {
		if t.spare == nil {
			t.spare = make([]position, 0, trailPage)
		}
		t.pages, t.spare = append(t.pages, t.spare), nil
		last++
	}
	t.pages[last] = append(t.pages[last], p)
	t.count++
}

// keep drops all but the first n.
func (t *trail) keep(n int) {
	t.count = n
	n += t.gone
	for last := len(t.pages) - 1; last >= 0 && n <= last*trailPage; last-- {
		t.spare, t.pages = t.pages[last][:0], t.pages[:last]
	}
	if last := len(t.pages) - 1; last >= 0 {
		t.pages[last] = t.pages[last][:n-last*trailPage]
	}
}

// drop drops the first n.
func (t *trail) drop(n int) {
	t.count -= n
	t.gone += n
	whole := t.gone / trailPage
	if whole == 0 {
		return
	}
	t.spare = t.pages[0][:0]
	rest := copy(t.pages, t.pages[whole:])
	clear(t.pages[rest:])
	t.pages, t.gone = t.pages[:rest], t.gone%trailPage
}
