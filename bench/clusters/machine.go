package main

import (
	"encoding/binary"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// pageBytesMax bounds what a command copies while a snapshot is being written.
const pageBytesMax = 16 << 10

// table is the state machine of all clusters: an array of values. It is minimal, so that the benchmark measures
// replication. Its pages are copied on write, because one copy of the whole array would stop all goroutines of the
// process that allocate, until the garbage collector can interrupt it.
type table struct {
	valueBytes, pageValues int
	pages                  [][]byte
	shared                 []bool        // by page: a snapshot was taken after it was last copied
	cost                   *atomic.Int64 // see shape

	unwritten atomic.Int64 // snapshots that still read their pages
	written   atomic.Int64 // snapshots
}

// tables holds those of this process.
var tables struct {
	sync.Mutex
	all []*table
}

func newTable(s shape) *table {
	t := &table{valueBytes: s.CommandBytes - keyBytes, cost: s.cost}
	t.pageValues = pageBytesMax / t.valueBytes
	pageBytes := t.pageValues * t.valueBytes
	for first := 0; first <= s.Keys; first += t.pageValues { // the last key is for markers
		at := len(t.pages) * pageBytes % (len(noise) - pageBytes)
		t.pages = append(t.pages, slices.Clone(noise[at:at+pageBytes]))
	}
	t.shared = make([]bool, len(t.pages))

	tables.Lock()
	defer tables.Unlock()
	tables.all = append(tables.all, t)
	return t
}

// snapshotCounts returns how many snapshots each replica in this process has written.
func snapshotCounts() (counts []int64) {
	tables.Lock()
	defer tables.Unlock()
	for _, t := range tables.all {
		counts = append(counts, t.written.Load())
	}
	return counts
}

// snapshotsSince returns the fewest and the most snapshots that a replica has written since snapshotCounts returned before.
func snapshotsSince(before []int64) (fewest, most int64) {
	if len(before) == 0 {
		return 0, 0
	}
	counts := snapshotCounts()[:len(before)]
	for i := range counts {
		counts[i] -= before[i]
	}
	return slices.Min(counts), slices.Max(counts)
}

// locate returns the page of a key, and the offset of its value there.
func (t *table) locate(key []byte) (page, offset int) {
	n := int(binary.BigEndian.Uint64(key))
	return n / t.pageValues, n % t.pageValues * t.valueBytes
}

// own returns a page that no snapshot reads.
func (t *table) own(page int) []byte {
	if t.shared[page] && t.unwritten.Load() > 0 {
		t.pages[page] = slices.Clone(t.pages[page])
	}
	t.shared[page] = false
	return t.pages[page]
}

func (t *table) put(command []byte) {
	if t.cost != nil {
		time.Sleep(time.Duration(t.cost.Load()))
	}
	page, offset := t.locate(command)
	copy(t.own(page)[offset:], command[keyBytes:])
}

// get appends the value to reply.
func (t *table) get(key, reply []byte) []byte {
	page, offset := t.locate(key)
	return append(reply, t.pages[page][offset:][:t.valueBytes]...)
}

// restores counts the snapshots that the replicas in this process have restored.
var restores atomic.Int64

func (t *table) restore(r io.Reader) error {
	restores.Add(1)
	for page := range t.pages {
		_, err := io.ReadFull(r, t.own(page))
		if err != nil {
			return err
		}
	}
	return nil
}

// view is a snapshot of a table.
type view struct {
	table *table
	pages [][]byte
}

// snapshot must not run concurrently with put.
func (t *table) snapshot() view {
	t.unwritten.Add(1)
	for page := range t.shared {
		t.shared[page] = true
	}
	return view{t, slices.Clone(t.pages)}
}

// WriteTo writes the snapshot. It may be called once.
func (v view) WriteTo(w io.Writer) (total int64, _ error) {
	defer v.table.unwritten.Add(-1)
	for _, page := range v.pages {
		n, err := w.Write(page)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	v.table.written.Add(1)
	return total, nil
}
