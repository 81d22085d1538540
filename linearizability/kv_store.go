package linearizability

import (
	"math"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// unseen stands for a version that the writer never learned. It occurs only in a group's model: other groups also
// consume revisions, so a version becomes known only when a client reads it.
const unseen = math.MaxUint64

// sessionClosed is stored as the last serial of a closed session.
const sessionClosed = math.MaxUint64

// cell is what one key holds.
type cell struct {
	value   []byte
	version uint64 // 0: there is no such key
	floor   uint64 // if the version is unseen, it is greater than this
	// deadline is the log time at which the key expires; 0 means never.
	deadline uint64
}

type cellChange struct {
	slot          int32
	before, after cell
}

// kvState is one version of a store.
type kvState struct {
	store  *kvStore
	parent *kvState // nil: the empty store
	depth  int

	revision uint64 // of the store; in a group, the greatest that is known
	newest   uint64 // the session registered last

	changes []cellChange
	// session, unless 0, is the session whose last serial changed from serialBefore to
	// serialAfter. Both are stored plus one; 0 means that the session is not registered.
	session          uint64
	serialBefore     uint64
	serialAfter      uint64
	digest           uint64 // of all cells and sessions; see hash
	digestIsComputed bool
}

// kvStore holds the cells of the version at, plus the changes in progress.
type kvStore struct {
	group bool
	at    *kvState

	slots   map[string]int32
	keys    []string // by slot; a slot once given is never taken back
	keyHash []uint64 // by slot, 0: not computed
	cells   []cell   // by slot
	sorted  []int32  // all slots, by key
	serials map[uint64]uint64

	// One step.
	now     uint64 // log time
	command kv.Command
	got     kv.Reply
	want    kv.Reply // without Items
	items   []kvItem
	about   int32 // the slot whose version is want.Version, or aboutWrite
	changes []cellChange
	fresh   uint64 // the version of what this step writes

	// In a group, assumesMatch is the result of comparing an unseen version without a reply, and hasAssumed is set if the
	// step has done so.
	assumesMatch, hasAssumed bool

	path     []*kvState
	nodeSlab []kvState
	slab     []cellChange
}

// aboutWrite means that want.Version is the version of the writes of this step.
const aboutWrite = -1

// kvItem is an item of the reply that the model expects.
type kvItem struct {
	slot int32
	cell cell
}

// learnt returns the greatest known version among the changes.
func (s *kvStore) learnt() uint64 {
	var v uint64
	for i := range s.changes {
		if after := s.changes[i].after.version; after != unseen {
			v = max(v, after)
		}
	}
	return v
}

// find returns the cell of key; if there never was one, it is empty, with slot -1.
func (s *kvStore) find(key []byte) (int32, cell) {
	slot, ok := s.slots[string(key)]
	if !ok {
		return -1, cell{}
	}
	return slot, s.cell(slot)
}

// cell returns what the key in that slot holds now: nothing if it has expired.
func (s *kvStore) cell(slot int32) cell {
	if x := &s.cells[slot]; x.deadline == 0 || x.deadline > s.now {
		return *x
	}
	return cell{}
}

// deadline returns the deadline that ttl gives a key now.
func (s *kvStore) deadline(ttl uint64) uint64 {
	if ttl == 0 {
		return 0
	}
	return s.now + ttl
}

// slot returns the slot of key, a new one if it has none.
func (s *kvStore) slot(key []byte) int32 {
	if slot, ok := s.slots[string(key)]; ok {
		return slot
	}
	slot := int32(len(s.keys))
	k := string(key)
	s.slots[k] = slot
	at := s.position(key)
	s.keys = append(s.keys, k)
	s.keyHash = append(s.keyHash, 0)
	s.cells = append(s.cells, cell{})
	s.sorted = slices.Insert(s.sorted, at, slot)
	return slot
}

// position returns the index in sorted of the first key that is not less than key.
func (s *kvStore) position(key []byte) int {
	lo, hi := 0, len(s.sorted)
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if s.keys[s.sorted[mid]] < string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

func (s *kvStore) set(slot int32, x cell) {
	s.changes = append(s.changes, cellChange{slot: slot, before: s.cells[slot], after: x})
	s.cells[slot] = x
}

// rollback undoes the changes in progress.
func (s *kvStore) rollback() {
	for i := len(s.changes) - 1; i >= 0; i-- {
		s.cells[s.changes[i].slot] = s.changes[i].before
	}
	s.changes = s.changes[:0]
}

// commit makes a new version from the changes in progress and the change of a
// session in next.
func (s *kvStore) commit(next *kvState) *kvState {
	const slabLen = 256
	if next.session != 0 {
		s.serials[next.session] = next.serialAfter
	}
	if n := len(s.changes); n > 0 {
		if len(s.slab)+n > cap(s.slab) {
			s.slab = make([]cellChange, 0, max(n, slabLen))
		}
		start := len(s.slab)
		s.slab = append(s.slab, s.changes...)
		next.changes = s.slab[start:len(s.slab):len(s.slab)]
		s.changes = s.changes[:0]
	}
	if len(s.nodeSlab) == cap(s.nodeSlab) {
		s.nodeSlab = make([]kvState, 0, slabLen)
	}
	s.nodeSlab = append(s.nodeSlab, *next)
	s.at = &s.nodeSlab[len(s.nodeSlab)-1]
	return s.at
}

// goTo sets the cells to those of version v: it goes back to the nearest common ancestor,
// and from there forward.
func (s *kvStore) goTo(v *kvState) {
	if s.at == v {
		return
	}
	a, b := s.at, v
	path := s.path[:0]
	for a != b {
		if a.depth < b.depth {
			path = append(path, b)
			b = b.parent
			continue
		}
		for i := len(a.changes) - 1; i >= 0; i-- {
			s.cells[a.changes[i].slot] = a.changes[i].before
		}
		if a.session != 0 {
			s.serials[a.session] = a.serialBefore
		}
		a = a.parent
	}
	for i := len(path) - 1; i >= 0; i-- {
		for j := range path[i].changes {
			s.cells[path[i].changes[j].slot] = path[i].changes[j].after
		}
		if path[i].session != 0 {
			s.serials[path[i].session] = path[i].serialAfter
		}
	}
	s.path = path
	s.at = v
}

// hash returns the exclusive or of a word for each cell and each session. It is computed
// only on demand, and Points never needs it.
func (s *kvStore) hash(v *kvState) uint64 {
	path := s.path[:0]
	for ; !v.digestIsComputed; v = v.parent {
		path = append(path, v)
	}
	sum := v.digest
	for i := len(path) - 1; i >= 0; i-- {
		p := path[i]
		for j := range p.changes {
			ch := &p.changes[j]
			sum ^= s.cellHash(ch.slot, &ch.before) ^ s.cellHash(ch.slot, &ch.after)
		}
		if p.session != 0 {
			sum ^= sessionHash(p.session, p.serialBefore) ^ sessionHash(p.session, p.serialAfter)
		}
		p.digest, p.digestIsComputed = sum, true
	}
	s.path = path
	return sum
}

func (s *kvStore) cellHash(slot int32, x *cell) uint64 {
	if x.version == 0 {
		return 0
	}
	if s.keyHash[slot] == 0 {
		s.keyHash[slot] = digest.String(1, s.keys[slot])
	}
	h := digest.Word(s.keyHash[slot], x.version)
	if x.version == unseen {
		h = digest.Word(h, x.floor)
	}
	if x.deadline != 0 {
		h = digest.Word(h, x.deadline)
	}
	return digest.Finish(digest.Bytes(h, x.value))
}

func sessionHash(session, serial uint64) uint64 {
	if serial == 0 {
		return 0
	}
	return digest.Finish(digest.Word(digest.Word(2, session), serial))
}
