package recorded

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A registerOp is an operation on one of several registers. The value 0 stands for none.
type registerOp struct {
	process, key int
	f            string // read, write or cas
	from, value  int
	call, end    int    // positions among the events
	outcome      string // ok, fail or info, as in Jepsen
}

// drawRegisterOps runs a few processes against registers that sometimes answer a read wrongly.
func drawRegisterOps(r *rand.Rand) []*registerOp {
	var ops []*registerOp
	values := make([]int, 1+r.IntN(3))
	running := make([]*registerOp, 1+r.IntN(4))
	crashes := make([]int, len(running)) // a process that has timed out gets a new number
	size := 5 + r.IntN(25)

	isRunning := func(op *registerOp) bool { return op != nil }
	for event := 0; len(ops) < size || slices.ContainsFunc(running, isRunning); event++ {
		worker := r.IntN(len(running))
		op := running[worker]
		switch {
		case op == nil && len(ops) < size:
			op = &registerOp{process: worker + len(running)*crashes[worker], key: r.IntN(len(values)), call: event,
				f: []string{"read", "read", "write", "cas"}[r.IntN(4)], from: 1 + r.IntN(3), value: 1 + r.IntN(3)}
			running[worker] = op
			ops = append(ops, op)
		case op == nil:
		case op.outcome == "":
			op.perform(r, &values[op.key])
		default:
			op.end = event
			running[worker] = nil
			if op.outcome == "info" {
				crashes[worker]++
			}
		}
	}
	return ops
}

func (op *registerOp) perform(r *rand.Rand, register *int) {
	op.outcome = []string{"ok", "ok", "ok", "ok", "ok", "ok", "fail", "info"}[r.IntN(8)]
	switch {
	case op.outcome == "fail" || (op.outcome == "info" && r.IntN(2) == 0):
	case op.f == "read" && r.IntN(6) == 0:
		op.value = r.IntN(4)
	case op.f == "read":
		op.value = *register
	case op.f == "write" || *register == op.from:
		*register = op.value
	case op.outcome == "ok":
		op.outcome = "fail"
	}
}

// linearizable asks porcupine, with a model that shares no code with package linearizability.
func linearizable(ops []*registerOp) bool {
	byKey := map[int][]porcupine.Operation{}
	for _, op := range ops {
		end := int64(op.end)
		if op.outcome == "info" {
			end = math.MaxInt64
		}
		if op.outcome == "ok" || (op.outcome == "info" && op.f != "read") {
			byKey[op.key] = append(byKey[op.key], porcupine.Operation{Input: op, Call: int64(op.call), Return: end})
		}
	}

	model := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			switch op := input.(*registerOp); {
			case op.f == "read":
				return state == op.value, state
			case op.f == "write" || state == op.from:
				return true, op.value
			default:
				return op.outcome == "info", state
			}
		},
	}
	for _, history := range byKey {
		if !porcupine.CheckOperations(model, history) {
			return false
		}
	}
	return true
}

// jepsenText writes the events with a format that takes the process, the type, the function and the value.
func jepsenText(ops []*registerOp, format, none, nemesis string) string {
	lines := map[int]string{}
	for _, op := range ops {
		asked := fmt.Sprint(op.value)
		switch op.f {
		case "read":
			asked = none
		case "cas":
			asked = fmt.Sprintf("[%d, %d]", op.from, op.value)
		}
		answered := asked
		if op.f == "read" && op.outcome == "ok" && op.value != 0 {
			answered = fmt.Sprint(op.value)
		}
		lines[op.call] = fmt.Sprintf(format, op.process, "invoke", op.f, fmt.Sprintf("[%d, %s]", op.key, asked))
		lines[op.end] = fmt.Sprintf(format, op.process, op.outcome, op.f, fmt.Sprintf("[%d, %s]", op.key, answered))
	}

	var b strings.Builder
	for event := 0; len(lines) > 0; event++ {
		b.WriteString(cmp.Or(lines[event], fmt.Sprintf(format, nemesis, "info", "kill", none)))
		delete(lines, event)
	}
	return b.String()
}

func operationsText(ops []*registerOp) string {
	var b strings.Builder
	for _, op := range ops {
		fmt.Fprintf(&b, `{"client":%d,"call":%d,"op":%q,"key":%d`, op.process, op.call, op.f, op.key)
		if op.outcome != "info" {
			fmt.Fprintf(&b, `,"return":%d,"refused":%t`, op.end, op.outcome == "fail")
		}
		switch {
		case op.f == "cas":
			fmt.Fprintf(&b, `,"from":%d,"to":%d`, op.from, op.value)
		case op.f == "write" || (op.outcome == "ok" && op.value != 0):
			fmt.Fprintf(&b, `,"value":%d`, op.value)
		}
		b.WriteString("}\n")
	}
	return b.String()
}

func TestEveryFormatAgreesWithPlainPorcupine(t *testing.T) {
	verdicts := map[string]int{}
	seeds := testsize.Scale(150, 600, 15_000)
	for seed := range uint64(seeds) {
		ops := drawRegisterOps(rand.New(rand.NewPCG(seed, 0)))
		want := "illegal"
		if linearizable(ops) {
			want = "ok"
		}
		verdicts[want]++

		for _, text := range []string{
			operationsText(ops),
			jepsenText(ops, "{:process %v, :type :%s, :f :%s, :value %s}\n", "nil", ":nemesis"),
			jepsenText(ops, "INFO  jepsen.util - %v\t:%s\t:%s\t%s\n", "nil", ":nemesis"),
			jepsenText(ops, `{"process":%v,"type":%q,"f":%q,"value":%s}`+"\n", "null", `"nemesis"`),
		} {
			if got := judge(t, text); !strings.HasPrefix(got, want) {
				t.Fatalf("seed %d: %s, want %s\n%s", seed, got, want, text)
			}
		}
	}
	if verdicts["ok"] < seeds/6 || verdicts["illegal"] < seeds/6 {
		t.Errorf("the test has become empty: %v", verdicts)
	}
}
