package short

import (
	"bytes"
	"cmp"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// history has one call of each sort, one after the other, and no violation.
type history struct {
	final                                       string
	first, read, txn, unknown, refused, closing call
	watch                                       watch
}

func newHistory() *history {
	const ok = caller.Acknowledged
	h := &history{
		final:   "(1)[2](3)",
		first:   call{word: "(1)", began: 10, ended: 11, outcome: ok, length: 3, version: 1, index: 5},
		read:    call{value: "(1)", last: new(""), began: 20, ended: 21, outcome: ok, version: 1, index: 6},
		txn:     call{word: "[2]", began: 30, ended: 31, outcome: ok, version: 2, index: 7},
		unknown: call{word: "(3)", began: 40, ended: 41},
		refused: call{word: "(4)", began: 50, ended: 51, outcome: caller.Refused},
		closing: call{value: "(1)[2]", began: 60, ended: 61, outcome: ok},
		watch:   watch{"(1)", []change{{key, "(1)[2]"}, {lastKey, "[2]"}}},
	}
	h.txn.guard = &h.read
	return h
}

func TestJudge(t *testing.T) {
	for _, test := range []struct {
		name string
		want plan.Property
		edit func(*history)
	}{
		{"unknown write applied late", "", func(*history) {}},
		{"unknown write never applied", "", func(h *history) { h.final = "(1)[2]" }},
		{"stale read within its age", "", func(h *history) { h.closing.value = "(1)"; h.closing.allowAge(30) }},
		{"stale read beyond its age", plan.Linearizability, func(h *history) { h.closing.value = "(1)"; h.closing.allowAge(20) }},
		{"lost write", plan.NoLoss, func(h *history) { h.final = "(1)(3)" }},
		{"doubled write", plan.ExactlyOnce, func(h *history) { h.final += "(3)" }},
		{"invented write", plan.ExactlyOnce, func(h *history) { h.final += "(9)" }},
		{"false refusal", plan.TruthfulAnswers, func(h *history) { h.final += "(4)" }},
		{"wrong length", plan.TruthfulAnswers, func(h *history) { h.first.length = 6 }},
		{"wrong version", plan.TruthfulAnswers, func(h *history) { h.read.version = 2 }},
		{"index ahead of the state", plan.TruthfulAnswers, func(h *history) { h.read.index = 7 }},
		{"index behind the state", plan.TruthfulAnswers, func(h *history) { h.read.index = 4 }},
		{"read of lost data", plan.Linearizability, func(h *history) { h.closing.value = "(1)[2](4)" }},
		{"read of half a word", plan.Linearizability, func(h *history) { h.closing.value = "(1)[2](" }},
		{"read of half a transaction", plan.Linearizability, func(h *history) { h.read.last = new("[2]") }},
		{"read of the future", plan.Linearizability, func(h *history) { h.closing.began, h.closing.ended = 22, 23 }},
		{"failed condition", plan.Linearizability, func(h *history) { h.unknown.guard = &h.read }},
		{"reordered pipeline", plan.Linearizability, func(h *history) { h.first.after = &h.txn }},
		{"missed change", plan.Watches, func(h *history) { h.watch.from = "" }},
		{"repeated change", plan.Watches, func(h *history) { h.watch.changes = slices.Repeat(h.watch.changes, 2) }},
		{"split transaction", plan.Watches, func(h *history) { h.watch.changes[1] = change{key, h.final} }},
	} {
		h := newHistory()
		test.edit(h)
		calls := []*call{&h.first, &h.read, &h.txn, &h.unknown, &h.refused, &h.closing}
		if got := cmp.Or(judge(h.final, calls, []*watch{&h.watch}), new(violation)); got.property != test.want {
			t.Errorf("%s: got %+v, want %q", test.name, got, test.want)
		}
	}
}

func TestEveryProtocolPasses(t *testing.T) {
	for _, protocol := range []plan.Protocol{plan.ServerProtocol, plan.HTTPProtocol, plan.RedisProtocol, plan.ServiceProtocol} {
		p := plan.NewShort(1)
		p.Short = protocol
		var timeline bytes.Buffer
		if r := Run(t, p, &timeline); r.Property != "" || r.Acknowledged < 10 {
			t.Errorf("%s: %+v\n%s", protocol, r, &timeline)
		}
	}
}
