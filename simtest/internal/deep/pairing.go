package deep

// A comparison pairs objects by their paths. If a state has its items in a map and in a heap, and two heaps are in different
// orders, it pairs each item twice: with its counterpart through the map, and with some other item through the heap. The fields
// of the second pair differ although the data is the same. A pattern for those fields would hide them in the map too, so the
// difference belongs to the field that holds the heap.

// pairings knows how well the structs of two values fit those with which a comparison pairs them. A struct is identified by
// its first part, which the copies of a node share.
type pairings struct {
	misfit map[[2]*part]int // the number of fields that differ, or sameKey
	least  map[*part]int    // the least misfit of any pair that has the struct
}

// sameKey is the misfit of two structs that maps hold under one key. They are counterparts, however much they differ.
const sameKey = -1

func pairingsOf(a, b *Node) *pairings {
	p := &pairings{misfit: map[[2]*part]int{}, least: map[*part]int{}}
	p.add(a, b, false)
	return p
}

func (p *pairings) add(a, b *Node, keyed bool) {
	if a == nil || b == nil || a.shape != b.shape || len(a.parts) == 0 || len(b.parts) == 0 {
		return
	}
	pair := [2]*part{&a.parts[0], &b.parts[0]}
	_, known := p.misfit[pair]
	if keyed {
		p.record(pair, sameKey)
	}
	if known {
		return
	}

	others, differing := b.partsByName(), 0
	for _, own := range a.parts {
		if own.sum != others[own.name].SumAt(nil) {
			differing++
		}
	}
	p.record(pair, differing)
	for _, own := range a.parts {
		p.add(own.Node, others[own.name], a.shape == shapeMap)
	}
}

func (p *pairings) record(pair [2]*part, misfit int) {
	if old, ok := p.misfit[pair]; !ok || misfit < old {
		p.misfit[pair] = misfit
	}
	for _, object := range pair {
		if old, ok := p.least[object]; !ok || misfit < old {
			p.least[object] = misfit
		}
	}
}

// mismatched reports whether a and b are structs of which one has a better counterpart elsewhere.
func (p *pairings) mismatched(a, b *Node) bool {
	if a.shape != shapeStruct || len(a.parts) == 0 || len(b.parts) == 0 {
		return false
	}
	pair := [2]*part{&a.parts[0], &b.parts[0]}
	return p.misfit[pair] > min(p.least[pair[0]], p.least[pair[1]])
}

// holder returns the number of fields that lead to the first mismatched pair of a trail, and the length of the trail before it.
func (p *pairings) holder(trail [][2]*Node) (fields, length int, ok bool) {
	for i, pair := range trail {
		if p.mismatched(pair[0], pair[1]) {
			return fields, i, true
		}
		if pair[0].shape == shapeStruct {
			fields++
		}
	}
	return 0, 0, false
}
