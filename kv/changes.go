package kv

import (
	"bytes"
	"fmt"
	"sort"
)

// EntryChange is what the entry at Index has done to a key.
type EntryChange struct {
	Index uint64 `json:"index"`
	Change
}

// KeyRange are the keys from Start, inclusive, to End, exclusive; an empty End is no bound.
type KeyRange struct{ Start, End []byte }

// Has reports whether key is one of them.
func (r *KeyRange) Has(key []byte) bool {
	return bytes.Compare(key, r.Start) >= 0 && (len(r.End) == 0 || bytes.Compare(key, r.End) < 0)
}

// Changes are the latest changes of a Machine, for those who watch it: the Observer that keeps them. They are in memory only, and at most
// so many bytes: older ones go, and who wants those is told that he has to read the keys again.
//
//	begin                                      end    places of the changes, counted from the start of the process
//	  | 7 ship | 7 crew | 9 ship | 12 ship |          which entry has changed what
//	first                          last               entry 8 is here too: it has changed nothing
//
// Changed may run while other methods do, but for Applied and Restored; all others need the Changes for themselves.
type Changes struct {
	most int // bytes that list may have

	open      []EntryChange // of the entry that is being applied
	openBytes int

	list  changeList
	bytes int    // of list
	first uint64 // of all entries from this index on, the changes are here
	last  uint64 // the latest entry that has changed something
}

// NewChanges returns an Observer with room for so many bytes.
func NewChanges(bytes int) *Changes { return &Changes{most: bytes} }

// ChangeBytes is what a change takes besides its key and value, in bytes.
const ChangeBytes = 192

func (c *Change) bytes() int { return len(c.Key) + len(c.Value) + ChangeBytes }

// Last returns the index of the latest entry that has changed something.
func (c *Changes) Last() uint64 { return c.last }

// Changed implements Observer.
func (c *Changes) Changed(told Change) {
	if c.openBytes += told.bytes(); c.openBytes > c.most {
		clear(c.open)
		c.open = nil // Applied forgets all that was before, too
		return
	}
	own := append(append(make([]byte, 0, len(told.Key)+len(told.Value)), told.Key...), told.Value...)
	told.Key = own[:len(told.Key):len(told.Key)]
	if told.Gone == "" {
		told.Value = own[len(told.Key):]
	}
	c.open = append(c.open, EntryChange{Change: told})
}

// openKeep is how many changes of an entry there is room for that is not let go after it.
const openKeep = 256

// Applied implements Observer.
func (c *Changes) Applied(index uint64) {
	if c.openBytes > c.most {
		c.forget(index)
	} else {
		for i := range c.open {
			c.open[i].Index = index
			c.list.add(c.open[i])
		}
		c.bytes += c.openBytes
		c.last = index
		c.trim()
	}
	clear(c.open)
	c.open, c.openBytes = c.open[:0], 0
	if cap(c.open) > openKeep {
		c.open = nil
	}
}

// Restored implements Observer.
func (c *Changes) Restored(index uint64) { c.forget(index) }

// forget drops everything up to the entry at index.
func (c *Changes) forget(index uint64) {
	c.list.clear()
	c.bytes, c.first, c.last = 0, index+1, index
}

// trim drops the oldest entries, each as a whole, until there is room.
func (c *Changes) trim() {
	for c.bytes > c.most || c.list.begin < c.list.end && c.list.at(c.list.begin).Index < c.first {
		oldest := c.list.at(c.list.begin)
		c.bytes -= oldest.bytes()
		c.first = oldest.Index + 1
		c.list.drop()
	}
}

// ChangeReader is how far somebody has read the Changes of one machine. At another machine he goes on with a new one that has the same From.
type ChangeReader struct {
	Within KeyRange
	// From is the index of the first entry that he has not read as a whole.
	From  uint64
	place uint64 // of the next change to look at
}

// CompactedError says that changes are gone that somebody has not read.
type CompactedError struct {
	// Oldest is the first entry of which and after which nothing is gone.
	Oldest uint64
}

// Error implements error.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("kv: the changes of the entries before %d are gone", e.Oldest)
}

// Next returns the next change that r is about, after looking at no more than so many. If it has found none, its Index is zero, and more says
// whether there are others to look at. Nobody changes the bytes of what it returns. An error is a *CompactedError.
func (c *Changes) Next(r *ChangeReader, look int) (found EntryChange, more bool, err error) {
	if r.place < c.list.begin { // he has just begun; or a replica that lags may have got a snapshot, up to where he was already
		if r.From < c.first {
			return found, false, &CompactedError{c.first}
		}
		l := &c.list
		r.place = l.begin + uint64(sort.Search(int(l.end-l.begin), func(i int) bool { return l.at(l.begin+uint64(i)).Index >= r.From }))
	}
	for range min(c.list.end-r.place, uint64(look)) {
		one := c.list.at(r.place)
		r.place++
		if one.Index >= r.From && r.Within.Has(one.Key) {
			r.From = one.Index
			return *one, true, nil
		}
	}
	if r.place < c.list.end {
		return found, true, nil
	}
	r.From = max(r.From, c.last+1)
	return found, false, nil
}

// More reports whether there are changes that r has not looked at.
func (c *Changes) More(r *ChangeReader) bool { return r.place < c.list.end }

// changeList has the changes at the places from begin to end. It lies in pages, because a large list that is copied when it grows would
// hold up the state machine.
type changeList struct {
	begin, end uint64
	pages      []*[pageChanges]EntryChange
}

const pageChanges = 32

func (l *changeList) at(place uint64) *EntryChange {
	return &l.pages[place/pageChanges-l.begin/pageChanges][place%pageChanges]
}

func (l *changeList) add(c EntryChange) {
	if l.end%pageChanges == 0 {
		l.pages = append(l.pages, new([pageChanges]EntryChange))
	}
	l.end++
	*l.at(l.end - 1) = c
}

// drop drops the first change.
func (l *changeList) drop() {
	*l.at(l.begin) = EntryChange{}
	if l.begin++; l.begin%pageChanges == 0 {
		l.pages[0] = nil
		l.pages = l.pages[1:]
	}
}

// clear drops all of them, and passes over at least one place, so that nobody goes on as if nothing had happened.
func (l *changeList) clear() {
	l.begin = (l.end/pageChanges + 1) * pageChanges
	l.end, l.pages = l.begin, nil
}
