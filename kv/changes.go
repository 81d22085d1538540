package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sort"
)

// EntryChange is a change to one key, made by the entry at Index.
type EntryChange struct {
	Index uint64 `json:"index"`
	Change
}

// KeyRange is the range of keys from Start, inclusive, to End, exclusive. An empty End means no upper bound.
type KeyRange struct{ Start, End []byte }

// has reports whether key is in the range.
func (r *KeyRange) has(key []byte) bool {
	return bytes.Compare(key, r.Start) >= 0 && (len(r.End) == 0 || bytes.Compare(key, r.End) < 0)
}

func (r *KeyRange) overlaps(o *KeyRange) bool { return below(r.Start, o.End) && below(o.Start, r.End) }

// Changes is an Observer that buffers a Machine's recent changes for watchers. The buffer is in memory and bounded in
// bytes. Older changes are dropped; a watcher that still needs them gets a *CompactedError and must read the keys
// again. The same holds for the watchers of a range that is deleted with too many keys to list.
//
//	begin                                      end    positions of the changes, counted from process start
//	  | 7 ship | 7 crew | 9 ship | 12 ship |          entry index and changed key
//	first                          last               entry 8 is covered too: it changed nothing
//
// Changed and SkipRange may run concurrently with any method except Applied and Restored. All other calls must be
// serialized.
type Changes struct {
	most int // capacity of list, in bytes

	slab      []byte         // the unused rest of the memory for small changes
	open      []storedChange // of the entry that is being applied
	openBytes int
	openGap   *KeyRange

	list  changeList
	bytes int    // of list
	first uint64 // the changes of all entries from this index on are in list
	last  uint64 // the latest entry that has changed something
	gaps  []gap  // in order
	// lostGap is the index of the latest gap that is no longer in gaps. It may have had any range.
	lostGap uint64
}

// gap is a range that the entry at index has deleted, and whose keys are not in the list.
type gap struct {
	KeyRange
	index uint64
}

// gapsMax bounds the gaps. Beyond it, no reader can pass the oldest one.
const gapsMax = 16

// NewChanges returns an empty Changes with a capacity of bytes.
func NewChanges(bytes int) *Changes { return &Changes{most: bytes} }

// changeOverheadBytes is the overhead in bytes that each change counts for, in addition to its key and value.
const changeOverheadBytes = 192

func (c *Change) bytes() int { return len(c.Key) + len(c.Value) + changeOverheadBytes }

// Last returns the index of the latest entry that changed a key.
func (c *Changes) Last() uint64 { return c.last }

// Changed implements Observer.
func (c *Changes) Changed(change Change) {
	size := change.bytes()
	c.openBytes += size
	if c.openBytes > c.most {
		clear(c.open)
		c.open = nil // Applied will drop all earlier changes too
		return
	}
	if change.Gone != "" {
		change.Value = nil
	}
	var fieldBytes [4 * binary.MaxVarintLen64]byte
	fields := binary.AppendUvarint(binary.AppendUvarint(fieldBytes[:0], change.Version), change.Deadline)
	fields = binary.AppendUvarint(binary.AppendUvarint(fields, uint64(len(change.Gone))), uint64(len(change.Key)))
	b := append(c.allocate(len(fields)+len(change.Gone)+len(change.Key)+len(change.Value)), fields...)
	b = append(append(append(b, change.Gone...), change.Key...), change.Value...)
	c.open = append(c.open, storedChange{bytes: size, encoded: b})
}

// slabBytes is the size of the blocks that small changes share. Changes are dropped in order, so at most two blocks are
// partly unused.
const slabBytes = 32 << 10

// allocate returns an empty slice with room for size bytes.
func (c *Changes) allocate(size int) (b []byte) {
	slab := min(slabBytes, c.most/8)
	if size > slab/16 {
		return make([]byte, 0, size)
	}
	if len(c.slab) < size {
		c.slab = make([]byte, slab)
	}
	b, c.slab = c.slab[:0:size], c.slab[size:]
	return b
}

// storedChange is an EntryChange in less memory.
type storedChange struct {
	index   uint64
	bytes   int    // what it counts for
	encoded []byte // u(version) u(deadline) u(len(gone)) u(len(key)) gone key value
}

func (s *storedChange) decode() (c EntryChange) {
	d := decoder{b: s.encoded}
	c.Index, c.Version, c.Deadline = s.index, d.uvarint(), d.uvarint()
	gone, key := d.uvarint(), d.uvarint()
	c.Gone, c.Key = Gone(d.b[:gone]), d.b[gone:gone+key:gone+key]
	if gone == 0 {
		c.Value = d.b[key:]
	}
	return c
}

// listedBytesFactor bounds the size of a deleted range whose keys are listed, as a multiple of the capacity. An engine
// must read the values too, in order to verify the keys.
const listedBytesFactor = 4

// SkipRange implements RangeObserver. It skips a range whose keys cannot fit into the buffer, or would take
// too long to list.
func (c *Changes) SkipRange(r KeyRange, keys int, size uint64) bool {
	if keys <= c.most/changeOverheadBytes && size <= listedBytesFactor*uint64(c.most) {
		return false
	}
	c.openGap = &KeyRange{bytes.Clone(r.Start), bytes.Clone(r.End)}
	return true
}

// openKeep is the largest capacity of open that is kept for the next entry.
const openKeep = 256

// Applied implements Observer.
func (c *Changes) Applied(index uint64) {
	if c.openGap != nil {
		if len(c.gaps) == gapsMax {
			c.lostGap, c.gaps = c.gaps[0].index, c.gaps[1:]
		}
		c.gaps, c.openGap = append(c.gaps, gap{*c.openGap, index}), nil
	}
	if c.openBytes > c.most {
		c.forget(index)
	} else {
		for _, one := range c.open {
			one.index = index
			c.list.add(one)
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
	c.gaps, c.lostGap = nil, 0
}

// trim drops the changes of the oldest entries, whole entries at a time, until the rest fit.
func (c *Changes) trim() {
	for c.bytes > c.most || (c.list.begin < c.list.end && c.list.at(c.list.begin).index < c.first) {
		oldest := c.list.at(c.list.begin)
		c.bytes -= oldest.bytes
		c.first = oldest.index + 1
		c.list.drop()
	}
}

// ChangeReader is a watcher's cursor into one Changes. Within selects the keys. To resume on another replica, create a
// new ChangeReader with the same From.
type ChangeReader struct {
	Within KeyRange
	// From is the index of the first entry whose changes have not all been read.
	From  uint64
	place uint64 // position of the next change to examine
}

// CompactedError reports that changes were dropped before a reader had read them.
type CompactedError struct {
	// Oldest is the first index from which all changes are still available.
	Oldest uint64
}

// Error implements error.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("kv: the changes of the entries before %d are gone", e.Oldest)
}

// Next returns the next change in r's key range and advances r. It examines at most look changes. If it finds none,
// found.Index is zero and more reports whether unexamined changes remain. The returned key and value are immutable. The
// only error is a *CompactedError.
func (c *Changes) Next(r *ChangeReader, look int) (found EntryChange, more bool, err error) {
	if missed := c.missed(r); missed != 0 {
		return found, false, &CompactedError{max(missed+1, c.first)}
	}
	if r.place < c.list.begin { // a new reader, or a lagging replica restored a snapshot, possibly one that the reader is past
		if r.From < c.first {
			return found, false, &CompactedError{c.first}
		}
		l := &c.list
		r.place = l.begin + uint64(sort.Search(int(l.end-l.begin), func(i int) bool { return l.at(l.begin+uint64(i)).index >= r.From }))
	}
	for range min(c.list.end-r.place, uint64(look)) {
		one := c.list.at(r.place).decode()
		r.place++
		if one.Index >= r.From && r.Within.has(one.Key) {
			r.From = one.Index
			return one, true, nil
		}
	}
	if r.place < c.list.end {
		return found, true, nil
	}
	r.From = max(r.From, c.last+1)
	return found, false, nil
}

// missed returns the index of the latest gap that r cannot pass, or zero.
func (c *Changes) missed(r *ChangeReader) uint64 {
	for i := len(c.gaps) - 1; i >= 0 && c.gaps[i].index >= r.From; i-- {
		if c.gaps[i].overlaps(&r.Within) {
			return c.gaps[i].index
		}
	}
	if c.lostGap >= r.From {
		return c.lostGap
	}
	return 0
}

// More reports whether there are changes that r has not examined.
func (c *Changes) More(r *ChangeReader) bool { return r.place < c.list.end || c.missed(r) != 0 }

// changeList holds the changes at the positions from begin to end. It is paged, because copying a large list to grow it
// would stall the state machine.
type changeList struct {
	begin, end uint64
	pages      []*[pageChanges]storedChange
}

const pageChanges = 32

func (l *changeList) at(place uint64) *storedChange {
	return &l.pages[place/pageChanges-l.begin/pageChanges][place%pageChanges]
}

func (l *changeList) add(c storedChange) {
	if l.end%pageChanges == 0 {
		l.pages = append(l.pages, new([pageChanges]storedChange))
	}
	l.end++
	*l.at(l.end - 1) = c
}

// drop drops the first change.
func (l *changeList) drop() {
	*l.at(l.begin) = storedChange{}
	l.begin++
	if l.begin%pageChanges == 0 {
		l.pages[0] = nil
		l.pages = l.pages[1:]
	}
}

// clear drops all changes and skips at least one position, so that every reader notices the gap.
func (l *changeList) clear() {
	l.begin = (l.end/pageChanges + 1) * pageChanges
	l.end, l.pages = l.begin, nil
}
