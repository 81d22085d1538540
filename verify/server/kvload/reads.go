package kvload

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// operation is a request on one register, with the position of the change that it made or saw.
type operation struct {
	called, done time.Duration // done is zero if the outcome is unknown
	point        uint64
	input        linearizability.RegisterCall
	output       []byte
	request      fmt.Stringer
	stale        bool
}

// checkReads checks what each read has returned, and that the history of each register and counter is linearizable.
func (j *judge) checkReads() {
	byKey := map[string][]operation{}
	for _, r := range j.reads {
		if r.history != j.history || r.late {
			continue
		}
		j.checkIndex(r)
		if r.key == "" || isKind(r.key, flickers) {
			continue
		}
		effects := j.byKey[r.key]
		seen := slices.IndexFunc(effects, func(e *effect) bool { return e.gone == "" && e.value == r.value })
		switch {
		case r.value != "" && (seen < 0 || (r.version != 0 && r.version != effects[seen].version)):
			j.world.Fail(plan.Linearizability, fmt.Sprintf("%v, version %d\nthe key has never had that value", r, r.version))
		case r.after != nil && seen < slices.IndexFunc(effects, func(e *effect) bool { return e.write == r.after }):
			j.world.Fail(plan.Linearizability, fmt.Sprintf("%v\nit has missed an earlier command of its pipeline: %v", r, r.after))
		case isKind(r.key, expiring):
			j.checkExpiringRead(r)
		default: // a stale read may take effect as long ago as its age says
			byKey[r.key] = append(byKey[r.key], operation{called: max(r.called-r.age, 0), done: r.done, point: uint64(seen + 1),
				input:  linearizability.RegisterCall{Op: linearizability.RegisterRead},
				output: linearizability.Found(r.value, r.value != ""), request: r, stale: r.age > 0})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(j.byKey)) {
		if !isKind(key, registers) && !isKind(key, counters) {
			continue
		}
		for i, e := range j.byKey[key] {
			if w := e.write; w != nil && w.history == j.history {
				op := operation{called: w.called, point: uint64(i + 1), request: w, output: linearizability.Done(true),
					input: linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: e.value}}
				if w.outcome == acknowledged && !w.late {
					op.done = w.done
				}
				byKey[key] = append(byKey[key], op)
			}
		}
		j.checkRegister(byKey[key])
	}
}

// checkIndex checks the state that a read claims to come from: it has the returned value, and every write to any key
// that was acknowledged early enough.
func (j *judge) checkIndex(r *read) {
	if r.index == 0 {
		return
	}
	for _, w := range j.writes {
		if e := j.byWrite[w.number]; w.outcome == acknowledged && w.done < r.called-r.age && len(e) > 0 && e[0].index > r.index {
			property := plan.Linearizability
			if r.age > 0 {
				property = plan.TimeBounds
			}
			j.world.Fail(property, fmt.Sprintf("%v\nits state has the index %d and an age of at most %v, but lacks index %d: %v",
				r, r.index, r.age, e[0].index, w))
		}
	}
	var held change
	for _, e := range j.byKey[r.key] {
		if e.index <= r.index {
			held = e.change
		}
	}
	if held.value != r.value && !isKind(r.key, expiring) {
		j.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nits state has the index %d, at which the last change was %v", r, r.index, held))
	}
}

// expiryGrace is by how much the remaining TTL of a key may exceed the original.
const expiryGrace = 500 * time.Millisecond

// skewed reports whether a key expires by wall clocks that may be wrong. It must still never return.
func (l *workload) skewed(w *write) bool { return w.absolute && l.world.Plan.Has(plan.ClockJump) }

func (j *judge) checkExpiringRead(r *read) {
	effects := j.byKey[r.key]
	if len(effects) == 0 || effects[0].write == nil {
		return
	}
	w := effects[0].write
	switch {
	case j.skewed(w):
		if len(effects) > 1 && effects[1].at < r.called && r.lives > 0 && w.history == j.history {
			j.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nthe key had expired at %.3f s", r, effects[1].at.Seconds()))
		}
	case r.lives > w.ttl+expiryGrace:
		j.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nthe key has %v left, but was given %v: %v", r, r.lives, w.ttl, w))
	case w.history != j.history:
	case r.value != "": // a later leader's clock may have been running fast ever since the write
		j.checkLifetime(r.key, w.called+slowest(r.called-w.called+r.lives), fmt.Sprintf("%v, with %v left", r, r.lives))
		if w.absolute && r.called > w.called+w.ttl+2*time.Millisecond { // the time is rounded up
			j.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nthe key has outlived its expiry time, %v after %v", r, w.ttl, w))
		}
		if len(effects) > 1 && effects[1].at < r.called && r.lives > 0 {
			j.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nthe key had expired at %.3f s", r, effects[1].at.Seconds()))
		}
	case w.outcome == acknowledged && w.done < r.called && r.done < w.called+slowest(w.ttl):
		j.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nthe key was to live for %v: %v", r, w.ttl, w))
	}
}

func (j *judge) checkRegister(ops []operation) {
	type event struct {
		at       time.Duration
		isReturn int // calls come first among simultaneous events
		op       int
	}
	var events []event
	for i, op := range ops {
		events = append(events, event{op.called, 0, i})
		if op.done > 0 {
			events = append(events, event{op.done, 1, i})
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), a.isReturn-b.isReturn) })
	var h linearizability.History
	ids, byID := make([]linearizability.OpID, len(ops)), []*operation(nil)
	for _, e := range events {
		op := &ops[e.op]
		if e.isReturn == 1 {
			h.Return(ids[e.op], uint64(e.at), op.output)
			continue
		}
		ids[e.op], byID = h.Call(e.op, uint64(e.at), op.input.Input()), append(byID, op)
		if op.input.Op == linearizability.RegisterRead {
			h.Read(ids[e.op], op.point)
		} else {
			h.Wrote(ids[e.op], op.point)
		}
	}
	result, err := linearizability.NewChecker(linearizability.Register{}).Points(&h)
	if err != nil {
		j.world.Fail(plan.Linearizability, "the history cannot be checked: "+err.Error())
	} else if v := result.Violation; result.Verdict != linearizability.Ok {
		property, detail := plan.Linearizability, "these requests contradict the order of the log:"
		for _, id := range []linearizability.OpID{v.First, v.Second} {
			if id >= 0 {
				detail += "\n" + byID[id].request.String()
				if byID[id].stale {
					property, detail = plan.TimeBounds, fmt.Sprintf("%s, with a state from %.3f s or later", detail, byID[id].called.Seconds())
				}
			}
		}
		j.world.Fail(property, detail)
	}
}
