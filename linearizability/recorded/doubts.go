package recorded

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A doubt is another way to understand a file. A verdict stands only if it holds in every way.
type doubt struct {
	// change gives an operation the other meaning.
	change func(*operation)
	// lenient means that change only removes constraints, so that it cannot refute a pass.
	lenient bool
	// text explains that this doubt reverses the first verdict.
	text func(first linearizability.Verdict) string
}

// A variant is a part as a doubt understands it.
type variant struct {
	doubt *doubt
	part  Part
}

// withCombinations returns the doubts and all their combinations, each with the text of its last member.
func withCombinations(doubts []doubt) (all []doubt) {
	for _, next := range doubts {
		earlier := all
		all = append(all, next)
		for _, first := range earlier {
			both := next
			both.change = func(o *operation) {
				first.change(o)
				next.change(o)
			}
			all = append(all, both)
		}
	}
	return all
}

func (k *keyOperations) variant(d *doubt, initial *string) variant {
	changed := keyOperations{key: k.key, ops: make([]*operation, len(k.ops))}
	for i, o := range k.ops {
		changed.ops[i] = new(*o)
		d.change(changed.ops[i])
	}
	slices.SortFunc(changed.ops, compareCalls)
	return variant{doubt: d, part: changed.part(initial)}
}

// confirm returns first, the judgement of the parts, if their variants have the same verdict, and otherwise Unknown.
func confirm(first Judgement, parts []Part, judge func([]Part) (Judgement, error)) (Judgement, error) {
	var doubts []*doubt
	variants := map[*doubt][]Part{}
	for i := range parts {
		for _, v := range parts[i].variants {
			if variants[v.doubt] == nil {
				doubts = append(doubts, v.doubt)
			}
			variants[v.doubt] = append(variants[v.doubt], v.part)
		}
	}

	for _, d := range doubts {
		if d.lenient && first.Verdict == linearizability.Ok {
			continue
		}
		other, err := judge(variants[d])
		if err != nil || other.Verdict == linearizability.Unknown {
			return other, err
		}
		if other.Verdict != first.Verdict {
			return Judgement{Verdict: linearizability.Unknown, Ambiguity: d.text(first.Verdict)}, nil
		}
	}
	return first, nil
}
