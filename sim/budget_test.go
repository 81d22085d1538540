package sim

import "testing"

func TestRunFailsAtItsBudget(t *testing.T) {
	for name, exceed := range map[string]func(*world){
		"steps": func(w *world) { w.steps = 2 * drawnStepsMax },
		"pending events": func(w *world) {
			for i := range uint64(pendingEventsMax + nearMax + 1) {
				w.queue.push(1<<60+i, eventSweep, 0, 0)
			}
		},
	} {
		w := &world{options: &Options{Seed: 1}, result: &Result{}}
		w.build()
		exceed(w)
		w.run()
		if w.failure == nil || w.failure.Property != propertyLivelock.Name {
			t.Errorf("too many %s: the failure is %+v", name, w.failure)
		}
	}
}

func TestStop(t *testing.T) {
	r := Run(&Options{Seed: 1, Stop: func() bool { return true }})
	if !r.Abandoned || r.Failure != nil || r.Steps != budgetIntervalSteps {
		t.Errorf("abandoned: %t, after %d steps, with %+v", r.Abandoned, r.Steps, r.Failure)
	}
}

// forgetful undoes each report of a sync, so that a host has work without end, none of which takes time.
type forgetful struct {
	hostMonitor
	h *host
}

func (f forgetful) passCompleted(before uint64) { f.h.writes.reported = before }

func TestEndlessWorkWithinOneEventIsALivelock(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	h := &w.hosts[0]
	h.monitor = forgetful{h.monitor, h}
	h.writes.reported--
	h.drain()
	if w.failure == nil || w.failure.Property != propertyLivelock.Name {
		t.Errorf("the failure is %+v", w.failure)
	}
	if w.actions > 2*actionsWithinEventBase {
		t.Errorf("it was reported after %d actions", w.actions)
	}
}
