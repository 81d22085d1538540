package recorded

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// tried is an operation as the search over all orders sees it. Values are digits; "" stands for no value.
type tried struct {
	client, call, end int
	op, a, b, answer  string
	known, refused    bool
	optional          bool // it is known, but may also have had no effect
	write, read       int  // its position in the log
}

// takes returns the value after an operation, and its answer.
func (o *tried) takes(value string) (after, answer string) {
	switch o.op {
	case "write":
		return o.a, ""
	case "append":
		return value + o.a, ""
	case "delete":
		return "", ""
	case "cas":
		if value == o.a {
			return o.b, "true"
		}
		return value, "false"
	}
	return value, value
}

// explained reports whether some order explains all answers: it tries each of them.
func explained(ops []tried, done uint, value string) bool {
	open := false
	for i := range ops {
		open = open || (ops[i].known && !ops[i].optional && done&(1<<i) == 0)
	}
	if !open {
		return true
	}
	for i := range ops {
		o := &ops[i]
		if done&(1<<i) != 0 || o.refused {
			continue
		}
		if slices.ContainsFunc(ops, func(p tried) bool { return p.known && p.end < o.call && done&(1<<slices.Index(ops, p)) == 0 }) {
			continue
		}
		if o.optional && explained(ops, done|1<<i, value) {
			return true
		}
		after, answer := o.takes(value)
		if (!o.known || answer == o.answer) && explained(ops, done|1<<i, after) {
			return true
		}
	}
	return false
}

// random makes a small history of a store that often lies.
func random(r *rand.Rand) []tried {
	ops := make([]tried, 3+r.IntN(4))
	order := make([]int, len(ops))
	digit := func() string { return strconv.Itoa(1 + r.IntN(2)) }
	for i := range ops {
		o := &ops[i]
		o.client, o.call = i, r.IntN(16)
		o.end = o.call + r.IntN(5)
		order[i] = i
		o.op = []string{"read", "read", "read", "write", "write", "append", "delete", "cas", "cas"}[r.IntN(9)]
		switch o.op {
		case "write", "append":
			o.a = digit()
		case "cas":
			o.a, o.b = digit(), digit()
			if r.IntN(3) == 0 {
				o.a = ""
			}
		}
		o.known = r.IntN(5) > 0
		o.refused = !o.known && r.IntN(2) == 0
	}
	at := make([]int, len(ops))
	for i := range ops {
		at[i] = ops[i].call + r.IntN(ops[i].end-ops[i].call+1)
	}
	slices.SortStableFunc(order, func(a, b int) int { return at[a] - at[b] })
	value, index := "", 0
	for _, i := range order {
		o := &ops[i]
		if (o.refused && r.IntN(8) > 0) || (!o.known && r.IntN(2) == 0) {
			continue
		}
		after, answer := o.takes(value)
		o.answer = answer
		if o.op == "read" {
			o.read = index + 1
		} else {
			index++
			o.write = index + 1
		}
		value = after
		if r.IntN(3) == 0 { // a lie
			o.answer = map[string]string{"read": digit(), "cas": strconv.FormatBool(r.IntN(2) == 0)}[o.op]
		}
	}
	return ops
}

// lines returns the history as a file.
func lines(ops []tried, positions func(o *tried) bool) string {
	var b strings.Builder
	for i := range ops {
		o := &ops[i]
		fmt.Fprintf(&b, `{"client":%d,"call":%d,"op":%q,"key":"x"`, o.client, o.call, o.op)
		switch {
		case o.refused:
			fmt.Fprintf(&b, `,"return":%d,"refused":true`, o.end)
		case o.known:
			fmt.Fprintf(&b, `,"return":%d`, o.end)
		}
		switch {
		case o.op == "cas" && o.a == "":
			fmt.Fprintf(&b, `,"from":null,"to":%q`, o.b)
		case o.op == "cas":
			fmt.Fprintf(&b, `,"from":%q,"to":%q`, o.a, o.b)
		case o.a != "":
			fmt.Fprintf(&b, `,"value":%q`, o.a)
		case o.op == "read" && o.answer != "":
			fmt.Fprintf(&b, `,"value":%q`, o.answer)
		}
		if o.op == "cas" && o.known {
			fmt.Fprintf(&b, `,"ok":%s`, o.answer)
		}
		if positions(o) && o.write > 0 {
			fmt.Fprintf(&b, `,"write":%d`, o.write)
		} else if positions(o) && o.read > 0 {
			fmt.Fprintf(&b, `,"read":%d`, o.read)
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// The verdicts match an exhaustive search. Each contradiction holds with all other operations optional, and is minimal.
func TestAllOrders(t *testing.T) {
	verdicts := map[linearizability.Verdict]int{}
	seeds := testsize.Reduce(600, 3000)
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		ops := random(r)
		want := linearizability.Illegal
		if explained(ops, 0, "") {
			want = linearizability.Ok
		}
		verdicts[want]++
		text := lines(ops, func(*tried) bool { return false })
		parts, err := Read(strings.NewReader(text))
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		j, err := Judge(parts, StepsMax)
		if err != nil || j.Verdict != want {
			t.Fatalf("%v, %v, want %v\n%s", j.Verdict, err, want, text)
		}
		if want == linearizability.Illegal {
			contradicts(t, ops, &j, text)
		}
		// Positions of some operations only, as clients see them, change nothing.
		text = lines(ops, func(o *tried) bool { return o.known && r.IntN(4) > 0 })
		if parts, err = Read(strings.NewReader(text)); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if j, err = Judge(parts, StepsMax); err != nil || (j.Verdict != want && !(parts[0].Placed && want == linearizability.Ok)) {
			t.Fatalf("with positions: %v, %v, want %v\n%s", j.Verdict, err, want, text)
		}
	}
	if verdicts[linearizability.Ok] < seeds/6 || verdicts[linearizability.Illegal] < seeds/6 {
		t.Errorf("they are too much alike: %v", verdicts)
	}
}

func contradicts(t *testing.T, ops []tried, j *Judgement, text string) {
	t.Helper()
	// An answer that is not listed is optional. To forget it as well can only help to explain the others.
	without := func(forgotten int) []tried {
		less := slices.Clone(ops)
		for i := range less {
			if i == forgotten || !slices.ContainsFunc(j.Contradiction.Ops, func(id linearizability.OpID) bool { return j.Part.Lines[id][0] == i+1 }) {
				less[i].optional = true
				less[i].known = less[i].known && forgotten < 0
			}
		}
		return less
	}
	if explained(without(-1), 0, "") {
		t.Fatalf("%v is no contradiction\n%s", j.Contradiction, text)
	}
	for _, id := range j.Contradiction.Ops {
		if !j.Contradiction.Sure || !explained(without(j.Part.Lines[id][0]-1), 0, "") {
			t.Fatalf("%v needs no operation %d\n%s", j.Contradiction, id, text)
		}
	}
}
