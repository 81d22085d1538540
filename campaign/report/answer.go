package report

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// answers are a wrong answer and the right one, which may look much alike. Each is Before, its own words, and After.
type answers struct {
	Asked         string
	Before, After string
	Wrong, Right  string
}

// answersOf returns nil unless the violation is a wrong answer, and the model can tell the right one in other words: descriptions leave
// out much of long values. Only the model of the store can, so this reads its descriptions.
func answersOf(m linearizability.Model, h *linearizability.History, v *linearizability.Violation) *answers {
	d, describes := m.(linearizability.Describer)
	if v.Expected == "" || !describes || !isWrongAnswer(h, v) {
		return nil
	}
	op := h.Op(v.First)
	asked := strings.TrimSuffix(d.Describe(op.Input, nil), " -> ?")
	a := compare(strings.TrimPrefix(d.Describe(op.Input, op.Output), asked+" -> "), v.Expected)
	if a.Wrong == a.Right {
		return nil
	}
	a.Asked = clip(asked, textMax)
	return a
}

// isWrongAnswer reports whether a client has got the answer that the violation is about.
func isWrongAnswer(h *linearizability.History, v *linearizability.Violation) bool {
	return v.Kind == linearizability.ViolationAnswer && v.First >= 0 && h.Op(v.First).Outcome == linearizability.OutcomeKnown
}

// whyWrong says what follows from the states that would have given a wrong answer.
func whyWrong(h *linearizability.History, v *linearizability.Violation) string {
	switch {
	case !isWrongAnswer(h, v):
		return ""
	case v.Until > 0:
		return fmt.Sprintf("The answer would have been right before entry %d. The state that it came from lacks what that entry should have done.", v.Until)
	}
	return "No earlier state gives this answer either, so it is not a stale one: it was made wrongly, or from a state that should never have been. " +
		"Look first at the state machine, and at what it does with this command."
}

// compare takes off what two answers have in common at their beginning and at their end, in whole words.
func compare(wrong, right string) *answers {
	w, r := wordsOf(wrong), wordsOf(right)
	before, after := 0, 0
	for before < min(len(w), len(r)) && w[before] == r[before] {
		before++
	}
	for before+after < min(len(w), len(r)) && w[len(w)-1-after] == r[len(r)-1-after] {
		after++
	}
	text := func(part []string) string { return clip(strings.Join(part, ""), textMax) }
	return &answers{Before: text(w[:before]), After: text(w[len(w)-after:]), Wrong: text(w[before : len(w)-after]), Right: text(r[before : len(r)-after])}
}

// wordsOf cuts s in front of each blank and comma.
func wordsOf(s string) (all []string) {
	for s != "" {
		n := 1 + strings.IndexAny(s[1:], " ,")
		if n == 0 {
			n = len(s)
		}
		all, s = append(all, s[:n]), s[n:]
	}
	return all
}

// brief returns an answer with these words of its own, short enough for the first sentence.
func (a *answers) brief(own string) string {
	const aroundBytes = 30
	before := a.Before
	if len(before) > aroundBytes {
		before = "…" + strings.ToValidUTF8(before[len(before)-aroundBytes:], "")
	}
	return before + clip(own, headlineBytes/2) + clip(a.After, aroundBytes)
}
