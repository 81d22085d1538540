package report

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// answers holds a wrong answer and the expected one, which may be nearly the same. The full answers are
// Before+Wrong+After and Before+Right+After.
type answers struct {
	Asked         string
	Before, After string
	Wrong, Right  string
}

// answersOf returns nil unless the violation is a wrong answer whose description differs from that of the expected
// answer. The two can be equal, because descriptions abbreviate long values. Only the KV model provides an expected
// answer, so this function parses KV's descriptions.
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

// isWrongAnswer reports whether the violation is a wrong answer that a client received.
func isWrongAnswer(h *linearizability.History, v *linearizability.Violation) bool {
	return v.Kind == linearizability.ViolationAnswer && v.First >= 0 && h.Op(v.First).Outcome == linearizability.OutcomeKnown
}

// whyWrong explains a wrong answer by whether an earlier state would have produced it.
func whyWrong(h *linearizability.History, v *linearizability.Violation) string {
	switch {
	case !isWrongAnswer(h, v):
		return ""
	case v.Until > 0:
		return fmt.Sprintf("The answer would have been correct before entry %d. It came from a state that lacks the effect of that entry.", v.Until)
	}
	return "No earlier state gives this answer either, so it is not stale: it was computed incorrectly, or from a corrupt state. " +
		"Look first at how the state machine handles this command."
}

// compare splits off the words that two answers share at the start and at the end.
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

// wordsOf splits s before each space and comma.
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

// brief returns an answer whose differing part is own, abbreviated to fit the headline.
func (a *answers) brief(own string) string {
	const aroundBytes = 30
	before := a.Before
	if len(before) > aroundBytes {
		before = "…" + strings.ToValidUTF8(before[len(before)-aroundBytes:], "")
	}
	return before + clip(own, headlineBytes/2) + clip(a.After, aroundBytes)
}
