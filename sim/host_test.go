package sim

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A paused process receives nothing. When it resumes, it first gets all missed ticks in one call, and then everything
// that arrived meanwhile.
func TestPauseOwesOneTick(t *testing.T) {
	w, events := quietWorld(t, 1, nil)
	h := &w.hosts[w.leader()]
	h.pause()
	*events = nil
	w.runUntil(w.now + 300e6)
	for _, e := range *events {
		if e.Replica == h.index && e.Kind != TraceDurable && e.Kind != TraceAttempt {
			t.Fatalf("while paused: %s", e.Render())
		}
	}
	if len(h.waiting) == 0 {
		t.Fatal("nothing came while it was paused")
	}
	*events = nil
	h.resume()
	w.runUntil(w.now + 1)
	var kinds []TraceKind
	for _, e := range *events {
		if e.Replica == h.index {
			kinds = append(kinds, e.Kind)
			if e.Kind == TraceTick && (e.Words[0] < 28 || e.Words[0] > 32) {
				t.Errorf("%d ticks at once after 300 ms", e.Words[0])
			}
		}
	}
	if len(kinds) < 3 || kinds[0] != TracePause || kinds[1] != TraceTick {
		t.Fatalf("after the pause: %v", kinds)
	}
	for _, k := range kinds[2:] {
		if k == TraceTick {
			t.Error("the time that had passed came in more than one tick")
		}
	}
}

// Pending ticks are delivered before any other input.
func TestTicksComeFirst(t *testing.T) {
	w, events := quietWorld(t, 2, nil)
	h := &w.hosts[0]
	h.jump(95e6)
	*events = nil
	for (w.failure == nil && len(*events) == 0) || (*events)[0].Replica != 0 {
		*events = nil
		w.step()
	}
	if e := (*events)[0]; e.Kind != TraceTick || e.Words[0] < 9 {
		t.Errorf("the first event after a jump by more than nine ticks: %s", e.Render())
	}
}

// Synced writes survive a crash and a power loss. Unsynced ones may or may not.
func TestRestartFindsTheDisk(t *testing.T) {
	for _, why := range []downReason{downCrash, downPower} {
		kept, lost := 0, 0
		for seed := range testsize.Pick[uint64](10, 30) {
			w, _ := quietWorld(t, seed, func(s *Scenario) { s.Disk.BaseNanos = 8e6 })
			for w.failure == nil && w.hosts[0].writes.appended == w.hosts[0].writes.synced {
				w.step()
			}
			h := &w.hosts[0]
			last := h.replica.Core().Status().Last
			durable := h.disk.memory.Durable().Last
			h.stop(why)
			if h.replica != nil {
				t.Fatalf("seed %d: still running", seed)
			}
			w.runUntil(w.now + 1)
			h.start()
			now := h.replica.Core().Status().Last
			if now.Index > last.Index || now.Index < durable.Index {
				t.Errorf("seed %d, %s: log ends at %v, was at %v with %v durable", seed, downNames[why], now, last, durable)
			}
			if now == last {
				kept++
			} else {
				lost++
			}
		}
		if kept == 0 || lost == 0 {
			t.Errorf("%s: the last write was kept %d times, and lost %d times", downNames[why], kept, lost)
		}
	}
}

// The requests of a process end with it; the next process does not answer them.
func TestRequestsDieWithTheProcess(t *testing.T) {
	w, _ := quietWorld(t, 3, func(s *Scenario) { s.Disk.BaseNanos = 20e6 })
	h := &w.hosts[w.leader()]
	for w.failure == nil {
		w.step()
		if n := w.requests.with(h.index); n > 0 {
			break
		}
	}
	h.stop(downCrash)
	if n := w.requests.with(h.index); n != 0 {
		t.Errorf("%d requests are still with a process that is gone", n)
	}
	h.start()
	w.runUntil(w.now + 2e9)
	if w.failure != nil {
		t.Errorf("%+v", *w.failure)
	}
}

// with counts the unanswered requests at a host.
func (r *requests) with(host int) int {
	n := 0
	for i := range r.slots {
		if q := &r.slots[i]; q.out && int(q.host) == host {
			n++
		}
	}
	return n
}

// In a world without faults everything is answered, nothing is lost, and the
// first leader stays.
func TestWithoutFaults(t *testing.T) {
	for seed := range testsize.Scale[uint64](1, 4, 10) {
		s := scenario.Draw(choice.New(seed), 0)
		s.Faults = 0
		s.FaultNanos = min(s.FaultNanos, 5e9)
		s.LeaveDown, s.LeaveCut, s.Drill, s.Calm = 0, "", "", ""
		s.Spares, s.Priorities, s.Operator = 0, nil, scenario.OperatorScenario{}
		s.Disk.Slow, s.Applier.Slow = 0, 0
		s.Limits = scenario.LimitScenario(core.DefaultLimits())
		// The heal cuts connections that are slower than it allows.
		l := &s.Links
		l.BaseNanosMin = min(l.BaseNanosMin, heartbeatNanos(&s)/8)
		l.BaseNanosMax = min(l.BaseNanosMax, heartbeatNanos(&s)/8)
		s.Traffic.TimeoutNanos = 60e9
		s.Traffic.SessionTicks = 1 << 30
		s.Traffic.SessionsMax = 1024
		r := Run(&Options{Seed: seed, Scenario: &s})
		if r.Verdict != Passed {
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, *r.Failure)
		}
		if r.LeaderChanges != 1 || r.UnsyncedLost != 0 {
			t.Errorf("seed %d: %d leaders, %d losses\n%v", seed, r.LeaderChanges, r.UnsyncedLost, &s)
		}
		if r.UnknownOps > 0 {
			t.Errorf("seed %d: %d of %d operations of unknown outcome", seed, r.UnknownOps, r.Operations)
		}
	}
}

// A history that its log positions prove linearizable passes even if the exhaustive search gives up, and the result
// reports that.
func TestSecondJudgeGivesUp(t *testing.T) {
	cut := 0
	for seed := uint64(1); seed <= 40 && (cut == 0 || (testsize.Full() && !testing.Short())); seed++ {
		if !testsize.Full() && !scenario.Draw(choice.New(seed), 0).Small {
			continue
		}
		r := Run(&Options{Seed: seed, searchSteps: 1})
		if r.Verdict != Passed || (r.SearchCut && !r.Scenario.Small) {
			t.Fatalf("seed %d: %v, search cut %t", seed, r.Verdict, r.SearchCut)
		}
		if r.SearchCut {
			cut++
			if r := Run(&Options{Seed: seed}); r.SearchCut || r.Verdict != Passed {
				t.Errorf("seed %d: %v, cut %t with %d steps", seed, r.Verdict, r.SearchCut, linearizability.WholeStepsMax)
			}
		}
	}
	if cut == 0 {
		t.Error("no small history")
	}
}

// Every trace event has a text form and a JSON form, with the same fields.
func TestTraceIsReadable(t *testing.T) {
	seen := map[TraceKind]bool{}
	for seed := range uint64(6) {
		Run(&Options{Seed: seed, Focus: "DRLPACUKZYSXMG", Trace: func(e *TraceEvent) {
			if seen[e.Kind] {
				return
			}
			seen[e.Kind] = true
			text := e.Render()
			if !strings.Contains(text, e.Kind.String()) || strings.Contains(text, "%!") {
				t.Errorf("%q", text)
			}
			b, err := json.Marshal(e)
			if err != nil {
				t.Fatalf("%v: %v", e.Kind, err)
			}
			var back map[string]any
			if err := json.Unmarshal(b, &back); err != nil {
				t.Fatalf("%s: %v", b, err)
			}
			if back["kind"] != e.Kind.String() || uint64(back["step"].(float64)) != e.Step {
				t.Errorf("%s", b)
			}
			for i, f := range traceFields[e.Kind].fields {
				if _, ok := back[f]; e.has(f, i) && !ok {
					t.Errorf("%v has no field %q: %s", e.Kind, f, b)
				}
			}
		}})
	}
	for _, k := range []TraceKind{TraceFailure, TraceDirected, TraceSettings, TraceHostCall} { // which these seeds do not draw
		seen[k] = true
	}
	for k := range traceKinds {
		if !seen[k] {
			t.Errorf("no event %v in any run", k)
		}
	}
}
