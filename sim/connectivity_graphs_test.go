package sim

import (
	"math/bits"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/netsim"
)

// This file treats permanent partitions as directed graphs: it enumerates them, and classifies what each still allows.

// digraphs returns all directed graphs on n ends, up to isomorphism. n is at most 5. The position of a graph in the
// slice is its number, which never changes.
//
// A graph is encoded as a word with one bit for each ordered pair of ends, and each isomorphism class is represented by
// its smallest word.
func digraphs(n int) []netsim.Matrix {
	if n < 1 || n > 5 {
		panic("graphs of one to five ends only")
	}
	pair := func(i, j int) int {
		if j > i {
			j--
		}
		return i*(n-1) + j
	}
	pairs := n * (n - 1)
	var renamings [][]uint32 // where each bit goes
	eachOrder(n, func(order []int) {
		r := make([]uint32, pairs)
		for i := range n {
			for j := range n {
				if i != j {
					r[pair(i, j)] = 1 << pair(order[i], order[j])
				}
			}
		}
		renamings = append(renamings, r)
	})
	seen := make([]bool, 1<<pairs)
	var graphs []netsim.Matrix
	for g := range uint32(1) << pairs {
		if seen[g] {
			continue
		}
		for _, r := range renamings {
			image := uint32(0)
			for rest := g; rest != 0; rest &= rest - 1 {
				image |= r[bits.TrailingZeros32(rest)]
			}
			seen[image] = true
		}
		m := netsim.None(n)
		for i := range n {
			for j := range n {
				if i != j && g>>pair(i, j)&1 != 0 {
					m[i] |= 1 << j
				}
			}
		}
		graphs = append(graphs, m)
	}
	return graphs
}

// eachOrder calls f with each permutation of 0 to n-1. The slice is borrowed for the call.
func eachOrder(n int, f func([]int)) {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	var place func(k int)
	place = func(k int) {
		if k == n {
			f(order)
			return
		}
		for i := k; i < n; i++ {
			order[k], order[i] = order[i], order[k]
			place(k + 1)
			order[k], order[i] = order[i], order[k]
		}
	}
	place(0)
}

// renamed returns the matrix in which end e is called order[e].
func renamed(m netsim.Matrix, order []int) netsim.Matrix {
	r := netsim.None(len(m))
	for a, i := range order {
		for b, j := range order {
			if m.Open(netsim.End(a), netsim.End(b)) {
				r[i] |= 1 << j
			}
		}
	}
	return r
}

// graphClass says how well a set of links connects its ends.
type graphClass uint8

const (
	// graphMajority: the ends of some majority can all reach each other.
	graphMajority graphClass = iota
	// graphHub: there is no such majority, but some end is connected in both directions with
	// enough others to form a majority with them.
	graphHub
	// graphNone: there is no such end either.
	graphNone
	graphClasses // the number of classes
)

// classOf returns the class of a matrix with at most 16 ends.
func classOf(m netsim.Matrix) graphClass {
	n := len(m)
	class := graphNone
	both := make([]uint64, n) // the ends that each is connected with in both directions
	for i := range m {
		for j := range m {
			if i == j || m.Both(netsim.End(i), netsim.End(j)) {
				both[i] |= 1 << j
			}
		}
		if 2*bits.OnesCount64(both[i]) > n {
			class = graphHub
		}
	}
	for set := range uint64(1) << n {
		if 2*bits.OnesCount64(set) <= n {
			continue
		}
		mutual := true
		for i := range m {
			mutual = mutual && (set>>i&1 == 0 || set&^both[i] == 0)
		}
		if mutual {
			return graphMajority
		}
	}
	return class
}

// There are 1, 3, 16, 218 and 9,608 directed graphs with one to five vertices
// (OEIS A000273), and every graph is a renaming of one of them.
func TestDigraphs(t *testing.T) {
	for i, want := range []int{1, 3, 16, 218, 9608} {
		if got := len(digraphs(i + 1)); got != want {
			t.Errorf("%d graphs of %d ends, want %d", got, i+1, want)
		}
	}
	graphs := digraphs(3)
	for bits := range uint64(1 << 9) {
		g := netsim.FromRows([]uint64{bits & 7, bits >> 3 & 7, bits >> 6 & 7})
		of := map[int]bool{}
		eachOrder(3, func(order []int) {
			image := renamed(g, order)
			for i := range graphs {
				if slices.Equal(graphs[i], image) {
					of[i] = true
				}
			}
		})
		if len(of) != 1 {
			t.Errorf("%v is a renaming of %d graphs", g, len(of))
		}
	}
}

func TestGraphClasses(t *testing.T) {
	for _, c := range []struct {
		name  string
		graph netsim.Matrix
		want  graphClass
	}{
		{"all", netsim.All(5), graphMajority},
		{"none", netsim.None(5), graphNone},
		{"star", netsim.Star(5, 2), graphHub},
		{"chain of three", netsim.Chain(3, []netsim.End{2, 0, 1}), graphMajority},
		{"chain of five", netsim.Chain(5, []netsim.End{4, 2, 0, 1, 3}), graphHub},
		{"three and two", netsim.TwoSides(5, 1<<1|1<<3), graphMajority},
		{"two of four", netsim.TwoSides(4, 1<<1|1<<3), graphNone},
		{"a cycle of one-way links", netsim.FromRows([]uint64{1 << 1, 1 << 2, 1 << 0}), graphNone},
	} {
		if got := classOf(c.graph); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
