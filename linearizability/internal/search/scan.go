package search

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability/internal/register"
)

// scan finds the most common violations in one pass, however many operations overlap. It looks for an answer that needs
// a value which no operation has been called to write, or which was certainly overwritten:
//
//	|-- last source --|  |-- overwrite --|  |-- answer --|
//
// It returns the answers that prove the first such violation, or nil.
func (x *index) scan() []opID {
	// Of the operations called so far that write a value, lastSource is the one that returns last.
	lastSource := slices.Repeat([]opID{noOp}, len(x.values))
	// Of the writes that have certainly taken effect, lastWrite is the one that was called last. writeBefore records
	// it at the call of each operation.
	lastWrite := noOp
	writeBefore := make([]opID, len(x.ops))

	called := 0
	for _, id := range x.byReturn {
		o := &x.ops[id]
		for ; called < len(x.ops) && x.ops[called].Call <= o.Return; called++ {
			writeBefore[called] = lastWrite
			c := &x.ops[called]
			if c.Writes() && (lastSource[c.To] == noOp || c.Return > x.ops[lastSource[c.To]].Return) {
				lastSource[c.To] = opID(called)
			}
		}
		if o.Optional {
			continue
		}
		if o.Writes() {
			lastWrite = max(lastWrite, id)
		}
		if !o.Needs() {
			continue
		}

		source := lastSource[o.From]
		overwrite := writeBefore[id]
		switch {
		case source == noOp && o.From != register.Absent:
			return sortedSet(x.appendEvidence(nil, id))
		case overwrite != noOp && (source == noOp || x.ops[source].Return < x.ops[overwrite].Call):
			answers := x.appendEvidence(nil, id)
			answers = x.appendEvidence(answers, overwrite)
			if source != noOp && x.given[source].Return >= x.ops[overwrite].Call {
				answers = x.appendSighting(answers, source)
			}
			return sortedSet(answers)
		}
	}
	return nil
}

func sortedSet(ids []opID) []opID {
	slices.Sort(ids)
	return slices.Compact(ids)
}
