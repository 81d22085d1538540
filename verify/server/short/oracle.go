package short

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A call is a write if it has a word, and otherwise a read. Its results count only if it is acknowledged.
type call struct {
	name string
	// word is "(7...)" for a plain append. A transaction appends "[7...]", and also stores that word in a second key.
	word         string
	began, ended time.Duration
	outcome      caller.Outcome
	answer       string

	guard *call // a read that this conditional write must follow directly, or nil
	after *call // its predecessor in a pipeline, or nil

	value string  // what a read has seen
	last  *string // what it has seen in the second key, if it has read both at once
	// The answer has reported these, unless they are zero: the length and version of the value, and the log index.
	length, version, index uint64
}

func (c *call) String() string {
	return fmt.Sprintf("%s %s from %v to %v: %.200s (length %d, version %d, index %d)", c.name, brief(c.word),
		c.began, c.ended, brief(c.answer), cmp.Or(c.length, uint64(len(c.value))), c.version, c.index)
}

// brief removes the padding from words.
func brief(text string) string { return strings.ReplaceAll(text, padding, "") }

func (c *call) acknowledged() bool { return c.outcome == caller.Acknowledged }

// A watch has begun after the state with the value from, and has delivered the new values of both keys.
type watch struct {
	from    string
	changes []change
}

type change struct{ key, value string }

type violation struct {
	property plan.Property
	detail   string
}

func violated(p plan.Property, format string, args ...any) *violation {
	return &violation{p, fmt.Sprintf(format, args...)}
}

// A placed call has taken effect, and has seen or left a value of the length end.
type placed struct {
	*call
	end int
}

// precedes reports whether a comes before b in the one order of all calls.
func (a placed) precedes(b placed) bool {
	return a.end < b.end || (a.end == b.end && a.word != "" && b.word == "")
}

// judge compares all answers with the last value, and returns the first violation, or nil.
func judge(final string, calls []*call, watches []*watch) *violation {
	var order []placed
	written := 0
	for _, c := range calls {
		if v := checkAnswer(final, c); v != nil {
			return v
		}
		if c.word == "" && c.acknowledged() {
			order = append(order, placed{c, len(c.value)})
		} else if at := strings.Index(final, c.word); c.word != "" && at >= 0 {
			order = append(order, placed{c, at + len(c.word)})
			written += len(c.word)
		}
	}
	if written != len(final) {
		return violated(plan.ExactlyOnce, "the value has %d bytes that no client has written", len(final)-written)
	}

	for _, a := range order {
		for _, b := range order {
			if v := checkOrder(a, b); v != nil {
				return v
			}
		}
	}
	for _, w := range watches {
		if v := checkWatch(final, w); v != nil {
			return v
		}
	}
	return nil
}

func checkAnswer(final string, c *call) *violation {
	if c.word == "" {
		switch {
		case !c.acknowledged():
		case !strings.HasPrefix(final, c.value) || len(c.value) != 1+strings.LastIndexAny(c.value, wordEnds):
			return violated(plan.Linearizability, "a read has seen a value outside the history\n%v\n%s", c, brief(c.value))
		case c.last != nil && *c.last != lastTransaction(c.value):
			return violated(plan.Linearizability, "a read has seen part of a transaction\n%v\n%s", c, brief(c.value+" "+*c.last))
		}
		return nil
	}

	switch at := strings.Index(final, c.word); {
	case at < 0 && c.acknowledged():
		return violated(plan.NoLoss, "an acknowledged write is lost\n%v", c)
	case at < 0:
	case strings.Count(final, c.word) > 1:
		return violated(plan.ExactlyOnce, "a write has taken effect twice\n%v", c)
	case c.outcome == caller.Refused:
		return violated(plan.TruthfulAnswers, "a refused write has taken effect\n%v", c)
	case c.guard != nil && len(c.guard.value) != at:
		return violated(plan.Linearizability, "a write has taken effect although its condition failed\n%v\n%v", c.guard, c)
	case c.acknowledged() && c.length != 0 && c.length != uint64(at+len(c.word)):
		return violated(plan.TruthfulAnswers, "a write has reported the wrong length\n%v", c)
	}
	return nil
}

// lastTransaction returns what the second key holds while the first has a value.
func lastTransaction(value string) string {
	return value[max(0, strings.LastIndex(value, "[")) : strings.LastIndex(value, "]")+1]
}

func checkOrder(a, b placed) *violation {
	switch {
	case !a.acknowledged():
	case (a.ended < b.began || b.after == a.call) && b.precedes(a):
		return violated(plan.Linearizability, "the later of two calls has taken effect first\n%v\n%v", a, b)
	case !b.acknowledged():
	case a.version != 0 && b.version != 0 && cmp.Compare(a.version, b.version) != cmp.Compare(a.end, b.end):
		return violated(plan.TruthfulAnswers, "two versions contradict the order of the writes\n%v\n%v", a, b)
	case a.index != 0 && b.index != 0 && a.precedes(b) && (a.index > b.index || (a.index == b.index && a.end != b.end)):
		return violated(plan.TruthfulAnswers, "two indexes contradict the order of the writes\n%v\n%v", a, b)
	}
	return nil
}

func checkWatch(final string, w *watch) *violation {
	var want []change
	for i := len(w.from); i < len(final); i++ {
		if strings.IndexByte(wordEnds, final[i]) >= 0 {
			want = append(want, change{key, final[:i+1]})
		}
		if final[i] == ']' {
			want = append(want, change{lastKey, lastTransaction(final[:i+1])})
		}
	}
	for i, got := range w.changes {
		if i >= len(want) || got != want[i] {
			return violated(plan.Watches, "a watch has missed, repeated or invented a change\nafter %q, its change %d is %s = %q",
				brief(w.from), i+1, got.key, brief(got.value))
		}
	}
	return nil
}
