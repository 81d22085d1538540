package progsim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/kernel"
)

// patience is how long the run waits for recovery, for calls, for a shutdown, and for goroutines to end. It exceeds the
// longest backoff of common clients.
const patience = 2 * time.Minute

// recovery is a check of World.Eventually.
type recovery struct {
	what string
	err  error // of the latest call
}

var errNoResult = errors.New("the check has not returned")

// await polls a condition. It returns false if the run is still in progress and patience has run out.
func (w *World) await(done func() bool) bool {
	deadline := time.Now().Add(patience)
	for pause := time.Millisecond; engine.Sleep(w.engine.Context(), pause) && !done(); pause = min(2*pause, 100*time.Millisecond) {
		if kernel.Unblock(); time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// which returns the running machines whose current boot meets a condition.
func (w *World) which(meets func(*boot) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.current == nil || !meets(m.current) })
}

// awaitRecovery waits for the checks and then for the calls, and reports whether the run continues.
func (w *World) awaitRecovery() bool {
	e := w.engine
	var err error
	if !w.await(func() bool {
		err = nil
		for _, m := range w.machines {
			err = errors.Join(err, m.unrecovered())
		}
		return err == nil
	}) {
		e.Fail(engine.Recovery, fmt.Sprintf("%v after the faults:\n%v\n%s", patience, err, w.stacks(w.machines...)))
	}
	w.recovered = true
	stuck := func(limit time.Duration) []*machine {
		return w.which(func(b *boot) bool { return b.calls > 0 || b.process.MutexWait() > limit })
	}
	if !w.await(func() bool { return len(stuck(time.Second)) == 0 }) {
		if stuck := stuck(patience / 2); len(stuck) > 0 {
			e.Fail(engine.NoDeadlock, fmt.Sprintf("%v after the faults, a call or a wait for a mutex has not ended on %s\n%s",
				patience, names(stuck), w.stacks(stuck...)))
		}
	}
	return w.running()
}

// settleTime is how long a machine must have run to count as recovered. It may need that time to add its checks.
const settleTime = 2 * time.Second

// unrecovered returns the reason why the machine has not recovered, or nil.
func (m *machine) unrecovered() error {
	b := m.current
	if b == nil || time.Since(b.began) < settleTime {
		return fmt.Errorf("%s keeps restarting", m.name)
	}
	if !b.returned && len(b.checks) < b.checksMax {
		return fmt.Errorf("the main function of %s has not reached all its calls of Eventually", b.name)
	}
	for _, c := range b.checks {
		if c.err != nil {
			return fmt.Errorf("%q fails on %s: %w", c.what, b.name, c.err)
		}
	}
	return nil
}

// shutDown stops all machines, looks for leaks in those that have a graceful shutdown, and reports whether the run
// continues.
func (w *World) shutDown() bool {
	e := w.engine
	e.Logf("the machines have recovered")
	graceful := w.which(func(b *boot) bool { return len(b.stops) > 0 })
	if client := w.machines[0]; !slices.Contains(graceful, client) {
		client.kill(false) // its connections would keep the others' goroutines alive
	}
	for _, m := range graceful {
		m.current.stop()
	}
	stopping := func() []*machine { return w.which(func(b *boot) bool { return b.stopping && !b.stopped }) }
	if !w.await(func() bool { return len(stopping()) == 0 }) {
		e.Fail(engine.NoDeadlock, fmt.Sprintf("the shutdown of %s has not returned within %v\n%s",
			names(stopping()), patience, w.stacks(stopping()...)))
	}
	for _, m := range w.which(func(b *boot) bool { return !b.stopping }) {
		m.kill(false)
	}
	var leaked string
	for _, wait := range []time.Duration{time.Second, patience - time.Second} {
		if !engine.Sleep(e.Context(), wait) {
			return false
		} else if leaked = w.stacks(graceful...); leaked == "" {
			return true
		}
	}
	e.Fail(engine.NoLeak, fmt.Sprintf("goroutines remain %v after the shutdown\n%s", patience, leaked))
	return false
}

func (w *World) checkHistories() {
	for _, o := range w.objects {
		if w.running() && !w.engine.CheckHistory(fmt.Sprintf("the calls on %q", o.name), o.model, &o.history) {
			w.engine.Logf("the history of %q is too hard to check", o.name)
			w.requests.Unchecked = true
		}
		time.Sleep(time.Nanosecond) // garbage is collected only while all goroutines are blocked
	}
}

// checkTest turns a call of t.Error or t.Fatal into a violation.
func (w *World) checkTest() {
	if w.t.Failed() {
		w.engine.Fail("Assertions", "the test has called t.Error or t.Fatal; the message is in the timeline")
	}
}
