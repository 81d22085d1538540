package linearizability

import (
	"slices"
	"strings"
)

// kvGroup is the model of a group of keys. Other groups also consume revisions, so it knows only that a new revision is
// greater than the previous ones, and the version of an unanswered write stays unseen until a reply shows it.
//
// If another unanswered command compares that version, neither outcome can be ruled out:
//
//	put x=a                 → ?
//	set x=b if version 7    → ?
//	get x                   → a with version 6, or b with version 8
//
// So a state of this model is the set of the store's states that are still possible. It nearly always has one element.
type kvGroup struct{}

// kvStates are distinct, and share one store.
type kvStates []*kvState

func (kvGroup) Init() any { return kvStates{newKVState(true)} }

func (g kvGroup) Step(state any, input, output []byte) (any, bool, error) {
	return g.StepAt(state, 0, input, output)
}

func (kvGroup) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
	var possible kvStates
	for _, before := range state.(kvStates) {
		s := before.store
		for _, assumesMatch := range [...]bool{false, true} {
			s.assumesMatch = assumesMatch
			s.hasAssumed = false
			after, ok, err := KV{}.StepAt(before, time, input, output)
			s.assumesMatch = false
			if err != nil {
				return nil, false, err
			}
			if ok && !possible.has(after.(*kvState)) {
				possible = append(possible, after.(*kvState))
			}
			if !s.hasAssumed {
				break
			}
		}
	}
	return possible, len(possible) > 0, nil
}

func (all kvStates) has(v *kvState) bool {
	return slices.ContainsFunc(all, func(other *kvState) bool { return KV{}.Equal(v, other) })
}

func (g kvGroup) Equal(a, b any) bool { return g.Hash(a) == g.Hash(b) }

func (kvGroup) Hash(state any) (sum uint64) {
	for _, v := range state.(kvStates) {
		sum += KV{}.Hash(v)
	}
	return sum
}

func (kvGroup) DescribeState(state any) string {
	var texts []string
	for _, v := range state.(kvStates) {
		texts = append(texts, KV{}.DescribeState(v))
	}
	return strings.Join(texts, " or ")
}

func (kvGroup) expected(state any, input []byte) string {
	var texts []string
	for _, v := range state.(kvStates) {
		texts = append(texts, KV{}.expected(v, input))
	}
	return strings.Join(texts, " or ")
}

func (kvGroup) Passes(input []byte) bool                       { return KV{}.Passes(input) }
func (kvGroup) Describe(input, output []byte) string           { return KV{}.Describe(input, output) }
func (kvGroup) Spans(dst []Span, input []byte) ([]Span, error) { return KV{}.Spans(dst, input) }
func (g kvGroup) Group() Model                                 { return g }
