package recorded

import (
	"cmp"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// operations gathers the operations of a file by key. A file need not be sorted, so the histories are built at its end.
type operations struct {
	keys  []*keyOperations
	byKey map[string]*keyOperations
	count int

	reordered   string         // see File
	clientNames map[int]string // likewise
	skipped     []string       // likewise
	doubts      []doubt
}

type keyOperations struct {
	key string
	ops []*operation
}

// operation is an operation as the file has it.
type operation struct {
	number    int // its position among the operations of the file
	client    int
	call, end uint64
	lines     [2]int // of the call and the end; the second is 0 if it has no end
	// input and output are those of linearizability.Register.
	input, output []byte

	index   uint64
	point   linearizability.PointKind
	outcome linearizability.Outcome
	// storesCollection reports whether the value that it stores may be a list or a set, or the start of one.
	storesCollection bool
}

func (o *operation) setCall(call *linearizability.RegisterCall) {
	o.input = call.Input()
	stored := call.A
	if call.Op == linearizability.RegisterCompareAndSet {
		stored = call.B
	}
	o.storesCollection = mayBeginCollection(stored)
}

// found returns the value that a read has found. It is empty for all other operations.
func (o *operation) found() []byte {
	if o.outcome != linearizability.OutcomeKnown || len(o.output) == 0 {
		return nil
	}
	return o.output[1:]
}

// add adds an operation, which the caller may complete later.
func (s *operations) add(key string, o *operation) {
	k := s.byKey[key]
	if k == nil {
		k = &keyOperations{key: strings.Clone(key)} // The key may be part of a large buffer.
		if s.byKey == nil {
			s.byKey = map[string]*keyOperations{}
		}
		s.byKey[k.key] = k
		s.keys = append(s.keys, k)
	}
	o.number = s.count
	s.count++
	k.ops = append(k.ops, o)
}

// parts builds a history for each key, in order of first use. It consumes the operations. initial may be nil.
func (s *operations) parts(initial *string) []Part {
	for _, k := range s.keys {
		slices.SortFunc(k.ops, compareCalls)
	}
	slices.SortFunc(s.keys, func(a, b *keyOperations) int { return compareCalls(a.ops[0], b.ops[0]) })

	doubts := withCombinations(s.doubts)
	parts := make([]Part, len(s.keys))
	for i, k := range s.keys {
		parts[i] = k.part(initial)
		for d := range doubts {
			parts[i].variants = append(parts[i].variants, k.variant(&doubts[d], initial))
		}
		k.ops = nil
	}
	return parts
}

func compareCalls(a, b *operation) int {
	return cmp.Or(cmp.Compare(a.call, b.call), cmp.Compare(a.number, b.number))
}

// part builds the history from operations in call order.
func (k *keyOperations) part(initial *string) Part {
	h := new(linearizability.History)
	h.Grow(len(k.ops))
	p := Part{Key: k.key, Model: linearizability.Register{}, History: h, Placed: true}
	p.Lines = make([][2]int, 0, len(k.ops)+1)
	if initial != nil {
		k.writeInitial(&p, *initial)
	}
	first := linearizability.OpID(h.Len()) // the ID of k.ops[0]

	ends := k.byEnd()
	for _, o := range k.ops {
		// Events with the same time are concurrent, so the calls among them come first.
		for len(ends) > 0 && k.ops[ends[0]].end < o.call {
			k.ops[ends[0]].recordEnd(h, first+ends[0])
			ends = ends[1:]
		}
		id := h.Call(o.client, o.call, o.input)
		p.Lines = append(p.Lines, o.lines)
		switch o.point {
		case linearizability.PointWrite:
			h.Wrote(id, o.index)
		case linearizability.PointRead:
			h.Read(id, o.index)
		case linearizability.PointNone:
			p.Placed = p.Placed && o.outcome == linearizability.OutcomeRefused
		}
	}
	for _, id := range ends {
		k.ops[id].recordEnd(h, first+id)
	}
	return p
}

// writeInitial begins a part with the write of the value that its key starts with.
func (k *keyOperations) writeInitial(p *Part, value string) {
	write := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: value}
	id := p.History.Call(0, 0, write.Input())
	p.History.Return(id, 0, linearizability.Done(true))
	p.Lines = append(p.Lines, [2]int{})
	p.Initial = true

	hasPoint := func(o *operation) bool { return o.point != linearizability.PointNone }
	takesIndexZero := func(o *operation) bool { return o.point == linearizability.PointWrite && o.index == 0 }
	switch {
	case slices.ContainsFunc(k.ops, takesIndexZero): // no index is left before it
		p.Placed = false
	case slices.ContainsFunc(k.ops, hasPoint):
		p.History.Wrote(id, 0)
	}
}

// byEnd returns the positions of the operations that have an end, in that order.
func (k *keyOperations) byEnd() []linearizability.OpID {
	ids := make([]linearizability.OpID, 0, len(k.ops))
	for i, o := range k.ops {
		if o.lines[1] != 0 {
			ids = append(ids, linearizability.OpID(i))
		}
	}
	slices.SortFunc(ids, func(i, j linearizability.OpID) int {
		a, b := k.ops[i], k.ops[j]
		return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.number, b.number))
	})
	return ids
}

func (o *operation) recordEnd(h *linearizability.History, id linearizability.OpID) {
	switch o.outcome {
	case linearizability.OutcomeKnown:
		h.Return(id, o.end, o.output)
	case linearizability.OutcomeRefused:
		h.Refuse(id, o.end)
	case linearizability.OutcomeUnknown:
		h.GiveUp(id, o.end)
	}
}
