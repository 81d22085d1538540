package netsim

import "math/bits"

// This file treats permanent partitions as directed graphs: it enumerates them, and classifies what each still allows.

// Digraphs returns all directed graphs on n ends, up to isomorphism. n is at most 5. The position of a graph in the
// slice is its number, which never changes.
//
// A graph is encoded as a word with one bit for each ordered pair of ends, and each isomorphism class is represented by
// its smallest word.
func Digraphs(n int) []Matrix {
	if n < 1 || n > 5 {
		panic("netsim: graphs of one to five ends only")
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
	var graphs []Matrix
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
		m := None(n)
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

// Renamed returns the matrix in which end e is called order[e].
func (m Matrix) Renamed(order []int) Matrix {
	r := None(len(m))
	for a, i := range order {
		for b, j := range order {
			if m.Open(End(a), End(b)) {
				r[i] |= 1 << j
			}
		}
	}
	return r
}

// GraphClass says how well a set of links connects its ends.
type GraphClass uint8

const (
	// GraphMajority: the ends of some majority can all reach each other.
	GraphMajority GraphClass = iota
	// GraphHub: there is no such majority, but some end is connected in both directions with
	// enough others to form a majority with them.
	GraphHub
	// GraphNone: there is no such end either.
	GraphNone
	GraphClasses // the number of classes
)

var graphClassNames = [GraphClasses]string{"majority", "hub", "none"}

func (c GraphClass) String() string { return graphClassNames[c] }

// Class returns the class of a matrix with at most 16 ends.
func (m Matrix) Class() GraphClass {
	n := len(m)
	class := GraphNone
	both := make([]uint64, n) // the ends that each is connected with in both directions
	for i := range m {
		for j := range m {
			if i == j || m.Both(End(i), End(j)) {
				both[i] |= 1 << j
			}
		}
		if 2*bits.OnesCount64(both[i]) > n {
			class = GraphHub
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
			return GraphMajority
		}
	}
	return class
}
