package recorded

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Tests of lists, of sets and of versioned values name their functions as tests of registers do. Their reads return a
// collection that contains what was written, which the model of a register would report as a violation.

// mayBeginCollection reports whether text starts as a list or a set does, in EDN or in JSON.
func mayBeginCollection(text string) bool {
	return strings.HasPrefix(text, "[") || strings.HasPrefix(text, "#")
}

// checkNotCollections returns an error if all reads that found a value found a collection, no operation stores a
// collection, and one of them contains a value that was written to its key.
//
// No linearizable history is refused, because only a stored collection can explain a read of one. A store that garbles
// some of its answers keeps its verdict, because its other reads find plain values.
func (s *operations) checkNotCollections() error {
	isOfRegister := func(o *operation) bool {
		return o.storesCollection || (len(o.found()) > 0 && !mayBeginCollection(string(o.found())))
	}
	for _, k := range s.keys {
		if slices.ContainsFunc(k.ops, isOfRegister) {
			return nil
		}
	}

	for _, k := range s.keys {
		read := k.readOfElements()
		if read != nil {
			return atLine(read.lines[1], fmt.Errorf("the reads return collections of the written values, such as %.80q; "+
				"lists, sets and versioned values are not supported, only one plain value per key", read.found()))
		}
	}
	return nil
}

// readOfElements returns the first read of a collection that contains a written or appended value, or nil.
func (k *keyOperations) readOfElements() *operation {
	inputs := map[string]bool{}
	for _, o := range k.ops {
		inputs[string(o.input)] = true
	}
	wasWritten := func(element value) bool {
		write := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: element.plain()}
		appended := linearizability.RegisterCall{Op: linearizability.RegisterAppend, A: element.plain()}
		return inputs[string(write.Input())] || inputs[string(appended.Input())]
	}

	for _, o := range k.ops {
		// An array of numbers or strings in JSON is valid EDN too.
		v, err := (&edn{rest: string(o.found())}).value(0)
		isCollection := err == nil && (v.kind == kindSequence || v.kind == kindSet)
		if isCollection && slices.ContainsFunc(v.items, wasWritten) {
			return o
		}
	}
	return nil
}
