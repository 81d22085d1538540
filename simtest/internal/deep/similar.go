package deep

import (
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// EqualButOrder reports whether a and b are equal apart from the order of the elements in their lists.
func EqualButOrder(a, b *Node) bool {
	h := looseHasher{anyOrder: true, sums: map[*Node]uint64{}}
	return h.sum(a) == h.sum(b)
}

// EqualButZeros reports whether a and b are equal apart from map entries whose value is zero or empty.
func EqualButZeros(a, b *Node) bool {
	h := looseHasher{skipZeros: true, sums: map[*Node]uint64{}}
	return h.sum(a) == h.sum(b)
}

// A looseHasher hashes nodes so that one kind of difference does not count.
type looseHasher struct {
	anyOrder, skipZeros bool
	sums                map[*Node]uint64 // A node may be reached in many ways.
}

func (h *looseHasher) sum(n *Node) uint64 {
	if n.shape == shapeLeaf {
		return n.sum
	}
	if sum, ok := h.sums[n]; ok {
		return sum
	}

	sum := digest.String(uint64(n.shape), n.typ)
	for _, p := range n.parts {
		if h.skipZeros && n.shape == shapeMap && p.isZero() {
			continue
		}
		if h.anyOrder && n.shape == shapeList {
			p.name = ""
		}
		sum += digest.Finish(digest.String(digest.Word(1, h.sum(p.Node)), p.name))
	}
	h.sums[n] = sum
	return sum
}

// isZero is false for any struct, because an empty one marks a member of a set.
func (n *Node) isZero() bool {
	if n.shape == shapeLeaf {
		return slices.Contains([]string{"0", "false", "nil", `""`}, n.text)
	}
	return n.shape != shapeStruct && len(n.parts) == 0
}

// EqualBut reports whether a and b differ only in strings and byte slices, whose quoted texts are alike.
func EqualBut(a, b *Node, alike func(a, b []byte) bool) bool {
	switch {
	case a.sum == b.sum:
		return true
	case a.shape != b.shape || a.typ != b.typ:
		return false
	case a.shape == shapeLeaf:
		return strings.HasPrefix(a.text, `"`) && alike([]byte(a.text), []byte(b.text))
	}
	return slices.EqualFunc(a.parts, b.parts, func(p, q part) bool { return p.name == q.name && EqualBut(p.Node, q.Node, alike) })
}
