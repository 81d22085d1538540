package explore

import (
	"sync"
	"sync/atomic"
)

// This file has the concurrent containers of a search. Reading them takes no lock.

// list is an append-only array.
type list[T any] struct {
	mu    sync.Mutex
	n     atomic.Uint32
	pages [listPages]*[listPage]T
}

const (
	listPages = 1 << 14
	listPage  = 1 << 10
	listMax   = listPages * listPage
)

// add appends v and returns its index. It panics with errCapacity if the list is full.
func (l *list[T]) add(v T) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.n.Load()
	if i == listMax {
		panic(errCapacity)
	}
	if i%listPage == 0 {
		l.pages[i/listPage] = new([listPage]T)
	}
	l.pages[i/listPage][i%listPage] = v
	l.n.Add(1)
	return i
}

// at returns the element at an index that add has returned.
func (l *list[T]) at(i uint32) T { return l.pages[i/listPage][i%listPage] }

// interner numbers values by their fingerprints.
type interner[T any] struct {
	list[T]
	lock sync.RWMutex
	ids  map[uint64]uint32
}

func (in *interner[T]) find(key uint64) (uint32, bool) {
	in.lock.RLock()
	defer in.lock.RUnlock()
	id, ok := in.ids[key]
	return id, ok
}

// intern returns the number of key. If key is new, build returns its value, given that number.
func (in *interner[T]) intern(key uint64, build func(id uint32) T) uint32 {
	if id, ok := in.find(key); ok {
		return id
	}
	in.lock.Lock()
	defer in.lock.Unlock()
	id, ok := in.ids[key]
	if !ok {
		if in.ids == nil {
			in.ids = map[uint64]uint32{}
		}
		id = in.add(build(in.n.Load()))
		in.ids[key] = id
	}
	return id
}

// row is an array that grows as it is written. Elements that have not been written are zero.
type row struct {
	mu    sync.Mutex
	cells atomic.Pointer[[]atomic.Uint32]
}

func (r *row) load() []atomic.Uint32 {
	if p := r.cells.Load(); p != nil {
		return *p
	}
	return nil
}

// set writes an element, and returns by how many bytes the row has grown.
func (r *row) set(i int, v uint32) (grown int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cells := r.load()
	if i >= len(cells) {
		larger := make([]atomic.Uint32, i+i/4+8)
		for j := range cells {
			larger[j].Store(cells[j].Load())
		}
		cells, grown = larger, 4*(len(larger)-len(cells))
		r.cells.Store(&larger)
	}
	cells[i].Store(v)
	return grown
}

// visited is the set of the fingerprints of all states that have been reached. It is a hash table with linear probing,
// in many parts, so that workers seldom wait for each other and growing one takes little extra memory. Zero marks a
// free slot, so it is not a fingerprint.
type visited struct {
	slots [visitedParts]atomic.Pointer[[]atomic.Uint64]
	parts [visitedParts]struct {
		mu sync.Mutex
		n  int
		_  [48]byte // each lock has a cache line of its own
	}
}

const visitedParts = 256

func newVisited() *visited {
	v := new(visited)
	for i := range v.slots {
		v.slots[i].Store(new(make([]atomic.Uint64, 8)))
	}
	return v
}

// probe returns the slot that holds a fingerprint, or the free slot where it belongs.
func probe(slots []atomic.Uint64, fingerprint uint64) (slot *atomic.Uint64, found bool) {
	for i := fingerprint / visitedParts; ; i++ {
		slot = &slots[i&uint64(len(slots)-1)]
		if w := slot.Load(); w == 0 || w == fingerprint {
			return slot, w != 0
		}
	}
}

// prefetch reads the first slot that add will look at. Several such reads in a row wait for memory together.
func (v *visited) prefetch(fingerprint uint64) {
	slots := *v.slots[fingerprint%visitedParts].Load()
	slots[fingerprint/visitedParts&uint64(len(slots)-1)].Load()
}

// add reports whether fingerprint is new, and by how many bytes the set has grown.
func (v *visited) add(fingerprint uint64) (added bool, grown int) {
	table, part := &v.slots[fingerprint%visitedParts], &v.parts[fingerprint%visitedParts]
	if _, found := probe(*table.Load(), fingerprint); found {
		return false, 0
	}
	part.mu.Lock()
	defer part.mu.Unlock()
	slots := *table.Load()
	slot, found := probe(slots, fingerprint)
	if found {
		return false, 0
	}
	slot.Store(fingerprint)
	part.n++
	if 3*part.n <= 2*len(slots) {
		return true, 0
	}
	larger := make([]atomic.Uint64, 2*len(slots))
	for i := range slots {
		if w := slots[i].Load(); w != 0 {
			slot, _ := probe(larger, w)
			slot.Store(w)
		}
	}
	table.Store(&larger)
	return true, 8 * len(slots)
}
