package exact

import (
	"bytes"
	"errors"
	"math"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Hash returns a hash of what Save keeps of *v. It ignores the order of maps and of fields, and fields with zero
// values. If emptyIsNil is set, empty slices and maps count as zero too.
//
// It also ignores two things that differ between correct replicas. One is whether a zone is the machine's local one. The
// other is whether equal objects are shared: a restored state has its own copy of a package's variable.
func Hash(v values.Pointer, emptyIsNil bool) uint64 {
	p := planFor(v)
	sum, err := newHasher(p, emptyIsNil).root(p.root, addressOf(v))
	if err == nil {
		return sum
	}
	// A cycle has no bottom to begin at, but an encoding with sorted maps is the same on all replicas.
	b, _ := encode(p, addressOf(v), &encoder{sortable: math.MaxInt, hasher: newHasher(p, emptyIsNil)}) // Save fails too
	return digest.Bytes(1, b)
}

// IsTree reports whether a recursive encoder that copies shared objects can write *v: it has no cycle, is not deeper
// than encoding/json can read, and unfolds to at most valuesMax values.
func IsTree(v values.Pointer, valuesMax int64) bool {
	p := planFor(v)
	h := newHasher(p, false)
	_, err := h.root(p.root, addressOf(v))
	return err == nil && h.steps <= valuesMax
}

const (
	hashDepthMax = 20_000
	// Objects from depthWatched on are checked for cycles. Those that take stepsKept are hashed only once.
	depthWatched = 64
	stepsKept    = 256
)

type hasher struct {
	emptyIsNil bool
	byFields   bool // it hashes the fields of a type with methods, if those can be kept
	// visitOwn, if not nil, is called for each value with methods that is not zero.
	visitOwn func(n *node, p unsafe.Pointer)
	cursors  cursors
	known    map[object]summary
	steps    int64 // values visited, as if nothing were known
	deepest  int
}

// summary is the result of hashing an object. It is zero while that is in progress.
type summary struct {
	sum    uint64
	steps  int64
	height int
}

var errTangled = errors.New("the value is cyclic or very deep")

func newHasher(p *plan, emptyIsNil bool) *hasher {
	return &hasher{emptyIsNil: emptyIsNil, cursors: make(cursors, len(p.nodes)), known: map[object]summary{}}
}

func (h *hasher) root(n *node, p unsafe.Pointer) (_ uint64, err error) {
	defer catch(&err)
	return h.value(n, p, 0), nil
}

// ignores reports whether a slice or a map of this length counts as nil. h may be nil.
func (h *hasher) ignores(length int) bool { return h != nil && h.emptyIsNil && length == 0 }

func (h *hasher) reach(depth int) {
	h.deepest = max(h.deepest, depth)
	if depth > hashDepthMax {
		panic(failure{errTangled})
	}
}

func mix(a, b uint64) uint64 { return digest.Finish(digest.Word(digest.Word(0xe8ac7, a), b)) }

func (h *hasher) value(n *node, p unsafe.Pointer, depth int) (sum uint64) {
	h.steps++
	switch n.kind {
	case kindBool, kindInt, kindUint, kindFloat:
		return n.bits(p)
	case kindString:
		if s := *(*string)(p); s != "" {
			h.steps += int64(len(s) / 64)
			return digest.String(1, s)
		}
	case kindBytes, kindByteArray:
		first, count := n.elements(p)
		if b := unsafe.Slice((*byte)(first), count); b != nil && !h.ignores(count) && (n.kind == kindBytes || !allZero(b)) {
			h.steps += int64(count / 64)
			return digest.Bytes(1, b)
		}
	case kindSlice, kindArray:
		first, count := n.elements(p)
		if n.kind == kindSlice && first != nil && !h.ignores(count) {
			sum = mix(math.MaxUint64, uint64(count))
		}
		h.reach(depth)
		for i := range count {
			if one := h.value(n.elem, n.at(first, i), depth+1); one != 0 {
				sum += mix(uint64(i), one)
			}
		}
	case kindStruct:
		for i := range n.fields {
			f := &n.fields[i]
			if one := h.value(f.node, unsafe.Add(p, f.offset), depth+1); one != 0 {
				sum += mix(f.seed, one)
			}
		}
	case kindPointer, kindMap:
		if address := *(*unsafe.Pointer)(p); address != nil {
			return h.object(object{n, address}, p, depth)
		}
	case kindTime:
		t := (*time.Time)(p)
		if _, offset, name := zoneOf(t); !t.IsZero() || offset != 0 || name != "" {
			return digest.String(digest.Word(mix(uint64(t.Unix()), uint64(t.Nanosecond())), uint64(offset)), name)
		}
	case kindBinary, kindOwn:
		if h.byFields && n.byFields {
			return h.value(n.plain, p, depth)
		}
		if !n.value(p).IsZero() {
			if h.visitOwn != nil {
				h.visitOwn(n, p)
			}
			if b, _ := n.marshal(p); n.zero == nil || !bytes.Equal(b, n.zero) { // Save reports an error
				h.steps += int64(len(b))
				return digest.Bytes(1, b)
			}
		}
	}
	return sum
}

// object hashes the pointer or the map at p. Whether the depth is exceeded must not depend on the order of visits.
func (h *hasher) object(o object, p unsafe.Pointer, depth int) (sum uint64) {
	if s, ok := h.known[o]; ok && s.steps == 0 {
		panic(failure{errTangled})
	} else if ok {
		h.reach(depth + s.height)
		h.steps = min(h.steps+s.steps, 1<<60)
		return s.sum
	}
	steps, deepest := h.steps, h.deepest
	h.deepest = 0
	h.reach(depth)
	if depth >= depthWatched {
		h.known[o] = summary{}
	}
	if n := o.n; n.kind == kindPointer {
		sum = mix(1, h.value(n.elem, o.p, depth+1))
	} else if m := n.value(p); !h.ignores(m.Len()) {
		c := h.cursors.take(n)
		for c.start(m); c.next(); {
			sum += mix(h.value(n.key, c.k, depth+1), h.value(n.elem, c.e, depth+1))
		}
		h.cursors.release(c)
		sum++
	}
	if steps = h.steps - steps; steps >= stepsKept || h.steps >= 1<<60 {
		h.known[o] = summary{sum, max(steps, 1), h.deepest - depth}
	} else if depth >= depthWatched {
		delete(h.known, o)
	}
	h.deepest = max(h.deepest, deepest)
	return sum
}
