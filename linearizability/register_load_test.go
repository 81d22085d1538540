package linearizability

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// registerLoad describes the clients of one register. They are always busy.
type registerLoad struct {
	ops, clients   int
	timeoutPercent int
	values         int // 0 makes every written value unique
	cas            bool
}

func (l registerLoad) String() string {
	values := "unique"
	if l.values > 0 {
		values = strconv.Itoa(l.values)
	}
	return fmt.Sprintf("ops=%d,clients=%d,timeouts=%d,values=%s,cas=%t",
		l.ops, l.clients, l.timeoutPercent, values, l.cas)
}

// timedOp is an operation on a register. The empty string stands for no value.
type timedOp struct {
	RegisterCall
	call, end int
	outcome   Outcome
	found     string // by a read
	failed    bool   // a comparison
}

// takes returns the value after the operation, and whether its comparison fails.
func (o *timedOp) takes(value string) (after string, failed bool) {
	switch {
	case o.Op == RegisterWrite, o.Op == RegisterCreate && value == "":
		return o.A, false
	case o.Op == RegisterDelete:
		return "", false
	case o.Op == RegisterCompareAndSet && value == o.A:
		return o.B, false
	}
	return value, o.Op != RegisterRead
}

// generate returns linearizable operations in the order of their effects. Half of the timed-out ones take effect.
func (l registerLoad) generate(r *rand.Rand) []timedOp {
	const meanDelay = 1000
	delay := func() int { return 1 + int(r.ExpFloat64()*meanDelay) }
	type client struct{ call, effect int }
	clients := make([]client, l.clients)
	for i := range clients {
		clients[i].effect = delay()
	}
	kinds := []RegisterOp{RegisterRead, RegisterWrite}
	if l.cas {
		kinds = append(kinds, RegisterCompareAndSet)
	}

	ops := make([]timedOp, l.ops)
	value, previous := "", ""
	for i := range ops {
		c := &clients[0]
		for k := range clients {
			if clients[k].effect < c.effect {
				c = &clients[k]
			}
		}
		from := cmp.Or([]string{value, previous}[r.IntN(2)], "0")
		to := strconv.Itoa(i)
		if l.values > 0 {
			from = strconv.Itoa(r.IntN(l.values))
			to = strconv.Itoa(r.IntN(l.values))
		}

		o := &ops[i]
		*o = timedOp{call: c.call, end: c.effect + delay(), outcome: OutcomeKnown, found: value}
		o.Op = kinds[r.IntN(len(kinds))]
		switch o.Op {
		case RegisterWrite:
			o.A = to
		case RegisterCompareAndSet:
			o.A = from
			o.B = to
		}
		if r.IntN(100) < l.timeoutPercent {
			o.outcome = OutcomeUnknown
		}
		after, failed := o.takes(value)
		o.failed = failed
		if after != value && (o.outcome == OutcomeKnown || r.IntN(2) == 0) {
			previous = value
			value = after
		}
		c.call = o.end + 1 + r.IntN(meanDelay/10)
		c.effect = c.call + delay()
	}
	return ops
}

// smallRegisterHistory returns up to 14 operations of all kinds, from a register that often gives wrong answers.
func smallRegisterHistory(r *rand.Rand) []timedOp {
	kinds := []RegisterOp{
		RegisterRead, RegisterWrite, RegisterCompareAndSet, RegisterRead, RegisterCreate, RegisterDelete,
	}
	kinds = kinds[:2+r.IntN(len(kinds)-1)]
	values := 1 + r.IntN(5)
	unique := r.IntN(4) == 0
	spread := 1 + r.IntN(12)
	lossPercent := 15 * r.IntN(4)

	ops := make([]timedOp, 2+r.IntN(13))
	value := ""
	for i := range ops {
		if unique {
			values = i + 1
		}
		anyValue := func() string { return strconv.Itoa(r.IntN(values)) }
		to := anyValue()
		if unique {
			to = strconv.Itoa(i)
		}

		effect := 100 + 2*i
		o := &ops[i]
		*o = timedOp{call: effect - r.IntN(spread), end: effect + r.IntN(spread), outcome: OutcomeKnown, found: value}
		o.Op = kinds[r.IntN(len(kinds))]
		switch o.Op {
		case RegisterWrite, RegisterCreate:
			o.A = to
		case RegisterCompareAndSet:
			o.A = cmp.Or([]string{value, ""}[r.IntN(2)], anyValue())
			o.B = to
		}
		if r.IntN(100) < lossPercent {
			o.outcome = []Outcome{OutcomeUnknown, OutcomeUnknown, OutcomeUnknown, OutcomeRefused}[r.IntN(4)]
			o.call -= r.IntN(10)
		}
		after, failed := o.takes(value)
		o.failed = failed
		if o.outcome == OutcomeKnown || r.IntN(2) == 0 {
			value = after
		}
		if r.IntN(8) == 0 {
			o.found = []string{anyValue(), anyValue(), ""}[r.IntN(3)]
			o.failed = !failed && (o.Op == RegisterCompareAndSet || o.Op == RegisterCreate)
		}
	}
	return ops
}

// registerHistory records the operations. It sorts them by call, so that their indexes become their IDs.
func registerHistory(ops []timedOp) *History {
	slices.SortStableFunc(ops, func(a, b timedOp) int { return cmp.Compare(a.call, b.call) })
	ends := make([]OpID, len(ops))
	for i := range ends {
		ends[i] = OpID(i)
	}
	slices.SortFunc(ends, func(a, b OpID) int { return cmp.Compare(ops[a].end, ops[b].end) })

	h := &History{}
	h.Grow(len(ops))
	for _, id := range ends {
		o := &ops[id]
		for h.Len() < len(ops) && ops[h.Len()].call <= o.end {
			next := &ops[h.Len()]
			h.Call(0, uint64(next.call), next.Input())
		}
		switch {
		case o.outcome == OutcomeRefused:
			h.Refuse(id, uint64(o.end))
		case o.outcome == OutcomeUnknown:
			h.GiveUp(id, uint64(o.end))
		case o.Op == RegisterRead:
			h.Return(id, uint64(o.end), Found(o.found, o.found != ""))
		default:
			h.Return(id, uint64(o.end), Done(!o.failed))
		}
	}
	return h
}

// porcupineHistory omits the operations that cannot have had an effect.
func porcupineHistory(ops []timedOp) []porcupine.Operation {
	var h []porcupine.Operation
	for i := range ops {
		o := &ops[i]
		switch {
		case o.outcome == OutcomeKnown:
			h = append(h, porcupine.Operation{Input: o, Call: int64(o.call), Return: int64(o.end)})
		case o.outcome == OutcomeUnknown && o.Op != RegisterRead:
			h = append(h, porcupine.Operation{Input: o, Call: int64(o.call), Return: math.MaxInt64})
		}
	}
	return h
}

// explains returns the value after the operation, and whether the operation gives its recorded answer.
func (o *timedOp) explains(value string) (after string, ok bool) {
	after, failed := o.takes(value)
	return after, o.outcome != OutcomeKnown || (failed == o.failed && (o.Op != RegisterRead || o.found == value))
}

// barePorcupine checks the operations without any code of this package. It gives up once the CPU time cpuMax has
// passed, unless that is 0.
func barePorcupine(ops []timedOp, cpuMax time.Duration) Verdict {
	const stepsPerLook = 1024 // Reading the CPU time is a system call.
	deadline := cli.CPUTime() + cpuMax
	steps := 0
	late := false
	model := porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			steps++
			late = late || (cpuMax > 0 && steps%stepsPerLook == 0 && cli.CPUTime() > deadline)
			after, ok := input.(*timedOp).explains(state.(string))
			return ok && !late, after
		},
	}
	switch ok := porcupine.CheckOperations(model, porcupineHistory(ops)); {
	case ok:
		return Ok
	case late:
		return Unknown
	}
	return Illegal
}

// contradict reports whether the listed answers meet the definition of a contradiction in the whole history.
func contradict(ops []timedOp, listed []OpID) bool {
	required := map[*timedOp]bool{}
	for _, id := range listed {
		required[&ops[id]] = true
	}
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{""} },
		Step: func(state, input, _ any) []any {
			o := input.(*timedOp)
			after, ok := o.explains(state.(string))
			var next []any
			if ok {
				next = append(next, after)
			}
			if !required[o] {
				next = append(next, state)
			}
			return next
		},
	}
	history := slices.DeleteFunc(porcupineHistory(ops), func(op porcupine.Operation) bool {
		o := op.Input.(*timedOp)
		return !required[o] && (o.Op == RegisterRead || (o.outcome == OutcomeKnown && o.failed))
	})
	return !porcupine.CheckOperations(model.ToModel(), history)
}
