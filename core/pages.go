package core

import "sort"

// entryPages stores consecutive log entries in pages that are filled once and never moved. A slice of entries stays
// valid until they are truncated, and a growing log copies nothing.
//
//	      page           page                     page
//	first            first                    first
//	 ▼                ▼                        ▼
//	│ 41 42 43 … 56 │ 57 58 …            88 │ 89 90 91 (spare capacity) │
//
// No page is empty. The capacity of a new page is the current number of entries, clamped between pageMin and pageMax,
// so a short log takes little memory.
type entryPages struct {
	pages []entryPage
}

type entryPage struct {
	first   Index // of entries[0]
	entries []Entry
	// bytes[i] is the size of all entries of the log up to entries[i], so the size of any
	// range is a difference.
	bytes []uint64
}

// pageMin and pageMax bound a page, in entries: 1 KiB and 1 MiB, without the data.
const (
	pageMin = 16
	pageMax = 16384
)

func (p *entryPage) last() Index { return p.first + Index(len(p.entries)) - 1 }

// last returns the last entry, or nil if there is none.
func (p *entryPages) last() *Entry {
	if n := len(p.pages); n > 0 {
		page := p.pages[n-1].entries
		return &page[len(page)-1]
	}
	return nil
}

// number returns how many entries there are.
func (p *entryPages) number() int {
	if n := len(p.pages); n > 0 {
		return int(p.pages[n-1].last() - p.pages[0].first + 1)
	}
	return 0
}

// find returns the position in p.pages of the page that holds i, which must be held.
func (p *entryPages) find(i Index) int {
	n := len(p.pages) - 1
	if p.pages[n].first <= i {
		return n
	}
	return sort.Search(n, func(k int) bool { return p.pages[k].last() >= i })
}

// at returns the entry at i, which must be held.
func (p *entryPages) at(i Index) *Entry {
	page := &p.pages[p.find(i)]
	return &page.entries[i-page.first]
}

// bytesTo returns the size of all entries up to i, which must be held.
func (p *entryPages) bytesTo(i Index) uint64 {
	page := &p.pages[p.find(i)]
	return page.bytes[i-page.first]
}

// fit returns the last index in [lo, hi] at which the cumulative size of the log is at most to, or lo-1 if there is
// none. The range must be held, and the cumulative size at hi must exceed to.
func (p *entryPages) fit(lo, hi Index, to uint64) Index {
	for n := p.find(lo); ; n++ {
		page := &p.pages[n]
		if end := min(hi, page.last()); page.bytes[end-page.first] > to {
			from := max(lo, page.first)
			bytes := page.bytes[from-page.first : end-page.first]
			return from - 1 + Index(sort.Search(len(bytes), func(i int) bool { return bytes[i] > to }))
		}
	}
}

// newest is the fast path of slice. It returns the entries from lo to hi and their size if they and the entry before lo
// are all in the last page, and nil otherwise.
func (p *entryPages) newest(lo, hi Index) ([]Entry, uint64) {
	page := &p.pages[len(p.pages)-1]
	if lo <= page.first {
		return nil, 0
	}
	from, to := lo-page.first, hi-page.first
	return page.entries[from : to+1 : to+1], page.bytes[to] - page.bytes[from-1]
}

// slice returns the entries from lo to hi, which must be held. It copies them if they lie in
// more than one page, which is rare: a page is large.
func (p *entryPages) slice(lo, hi Index) []Entry {
	n := p.find(lo)
	page := &p.pages[n]
	if hi <= page.last() {
		return page.entries[lo-page.first : hi-page.first+1 : hi-page.first+1]
	}
	all := append(make([]Entry, 0, hi-lo+1), page.entries[lo-page.first:]...)
	for Index(len(all)) < hi-lo+1 {
		n++
		rest := p.pages[n].entries
		all = append(all, rest[:min(len(rest), cap(all)-len(all))]...)
	}
	return all
}

// pageFor returns the page for the entry at i, which must follow the last entry. It adds a page if necessary.
func (p *entryPages) pageFor(i Index) *entryPage {
	n := len(p.pages) - 1
	if n < 0 || len(p.pages[n].entries) == cap(p.pages[n].entries) {
		size := min(max(p.number(), pageMin), pageMax)
		p.pages = append(p.pages, entryPage{i, make([]Entry, 0, size), make([]uint64, 0, size)})
		n++
	}
	return &p.pages[n]
}

// append appends as many of the entries as fit into one page. bytes is the cumulative size of the log before them. It
// returns the number appended and the new cumulative size.
func (p *entryPages) append(entries []Entry, bytes uint64) (int, uint64) {
	page := p.pageFor(entries[0].Index)
	entries = entries[:min(len(entries), cap(page.entries)-len(page.entries))]
	page.entries = append(page.entries, entries...)
	for i := range entries {
		bytes += entries[i].Bytes()
		page.bytes = append(page.bytes, bytes)
	}
	return len(entries), bytes
}

// truncate drops the entries from i on, which must be held, and releases their data.
func (p *entryPages) truncate(i Index) {
	n := p.find(i)
	page := &p.pages[n]
	keep := i - page.first
	clear(page.entries[keep:])
	page.entries, page.bytes = page.entries[:keep], page.bytes[:keep]
	if keep > 0 {
		n++
	}
	clear(p.pages[n:])
	p.pages = p.pages[:n]
}

// compact drops the entries up to i, which must be held. Whole pages are freed. In the page
// that stays, the dropped slots are cleared.
func (p *entryPages) compact(i Index) {
	n := p.find(i)
	page := &p.pages[n]
	if drop := i - page.first + 1; i == page.last() {
		n++
	} else {
		clear(page.entries[:drop])
		page.entries = page.entries[drop:]
		page.first, page.bytes = i+1, page.bytes[drop:]
	}
	clear(p.pages[:n])
	p.pages = p.pages[n:]
	if len(p.pages) == 0 {
		p.pages = nil
	}
}

// shared returns a shallow copy that is valid while p is unchanged. Appending to the copy does not affect p.
func (p *entryPages) shared() entryPages {
	c := entryPages{append([]entryPage(nil), p.pages...)}
	if n := len(c.pages); n > 0 {
		last := &c.pages[n-1]
		last.entries, last.bytes = last.entries[:len(last.entries):len(last.entries)], last.bytes[:len(last.bytes):len(last.bytes)]
	}
	return c
}

// clone returns a copy that shares only the data of entries with p.
func (p *entryPages) clone() entryPages {
	c := entryPages{append([]entryPage(nil), p.pages...)}
	for i := range c.pages {
		page := &c.pages[i]
		page.entries = append(make([]Entry, 0, cap(page.entries)), page.entries...)
		page.bytes = append(make([]uint64, 0, cap(page.bytes)), page.bytes...)
	}
	return c
}
