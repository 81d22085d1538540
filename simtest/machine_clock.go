package simtest

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// The fake clock is that of a synctest bubble. The runtime ends the process if a channel or a timer of a bubble is used outside
// it, as when t.Cleanup stops a worker that the constructor has started on the fake clock. So the test first applies the same
// commands on the real clock, and refuses a state machine that leaves a goroutine behind. Goroutines that were there before do
// not stop it, because most never meet the state machine.
//
// A bubble cannot start in a clean-up function, so the test runs before the seeds. Its verdict waits until they have passed,
// because any other bug may look like an obstacle, or like a dependence on the clock.

// warnOfCrash says beforehand what a crash cannot say. The test's own log would be lost with the process.
var warnOfCrash = sync.OnceFunc(func() {
	fmt.Fprintln(os.Stderr, `simtest: using a fake clock; after a fatal error that mentions "synctest", set Spec.FakeClock`)
})

// runFakeClock runs the subtest "fake-clock". Call it before anything else starts goroutines of the state machine.
func (m *machineTest) runFakeClock(t *testing.T) {
	if testing.Short() || slices.Contains(m.accepted, calls.RiskFakeClock) {
		return
	}
	t.Run(calls.RiskFakeClock, func(t *testing.T) { m.clockVerdict = m.startFakeClock(t, m.clockInput(t)) })
}

// clockInput returns the commands for the subtest "fake-clock".
func (m *machineTest) clockInput(t *testing.T) (in calls.ClockInput) {
	if m.subject.Command == nil {
		m.watch(t, "the log for the fake clock", func(dog *watchdog.Dog) {
			m.offspring.track(func() { in = m.subject.ClockInputOf(m.simulatedLog(dog, 2)) })
		})
		return in
	}

	// One log costs a small part of a seed. Three cover all gaps between commands, and six do so in both time zones.
	const logsMin, logsMax, logsOnDiskMax = 3, 12, 6
	most := uint64(logsMax)
	if m.subject.Files {
		most = logsOnDiskMax
	}
	return calls.ClockInput{Logs: int(min(max(m.seeds.n, logsMin), most))}
}

// startFakeClock does what must be done in a running test, and returns a function that completes the verdict. That function
// starts the second process, if the user has asked for one, and may fail its test with the report of another kind of bug.
func (m *machineTest) startFakeClock(t *testing.T, in calls.ClockInput) func(*testing.T) calls.ClockVerdict {
	if m.fakeClock {
		return func(t *testing.T) calls.ClockVerdict { return m.askWorker(t, in) }
	}

	defer takeProcess()()
	test := calls.NewClockTest(t, m.subject, inputSource)
	defer test.Close()

	in, failed := m.rehearse(t, test, in)
	if failed != nil {
		return func(t *testing.T) calls.ClockVerdict {
			m.tryScripts(t, rehearsal, func(dog *watchdog.Dog) *calls.Run {
				return calls.Play(m.subject, dog, *failed, calls.Tries)
			})
			return calls.ClockVerdict{Obstacle: "its commands have failed once on the real clock, but not again"}
		}
	}

	var verdict calls.ClockVerdict
	if survivor := m.offspring.survivor(); survivor != "" {
		verdict.Obstacle = "a goroutine outlives the state machine, and might crash this process on a fake clock:\n  " + survivor
		return func(*testing.T) calls.ClockVerdict { return verdict }
	}

	warnOfCrash()
	test.AdoptCleanups(m.owner)
	verdict, stuck := m.runOnFakeClock(test, in, m.callTimeout)
	if stuck { // The call may hold a lock that the seeds need.
		m.stalled.Store(true)
		m.failOnFakeClock(t, verdict, "")
	}
	return func(*testing.T) calls.ClockVerdict { return verdict }
}

const rehearsal = "the rehearsal for the fake clock"

// rehearse calls test.Rehearse, and ends t if a call is stuck.
func (m *machineTest) rehearse(t *testing.T, test *calls.ClockTest, in calls.ClockInput) (rehearsed calls.ClockInput, failed *calls.Script) {
	returned := false
	defer func() {
		if !returned && t.Failed() {
			times := "has gaps of up to half a day"
			if m.subject.Dated {
				times = "starts in the year 2000, and " + times
			}
			fmt.Fprintf(t.Output(), "in this subtest, log time %s; if only that is to blame, add %q to Spec.AcceptRisks\n",
				times, calls.RiskFakeClock)
		}
	}()

	m.watchAlone(t, rehearsal, func(dog *watchdog.Dog) {
		m.offspring.track(func() { rehearsed, failed = test.Rehearse(dog, in) })
	})
	returned = true
	return rehearsed, failed
}

// runOnFakeClock runs test in this process. If a call takes longer than limit, it abandons the test.
func (m *machineTest) runOnFakeClock(test *calls.ClockTest, in calls.ClockInput, limit time.Duration) (v calls.ClockVerdict, stuck bool) {
	if slices.Contains(m.accepted, calls.RiskTimeZone) {
		test.KeepZone("Spec.AcceptRisks accepts the risk")
	} else if !m.fakeClock {
		if other := otherGoroutine(); other != "" {
			test.KeepZone("another goroutine may use it: " + other + calls.ZoneAdvice)
		}
	}

	verdicts := make(chan calls.ClockVerdict, 1)
	stall := watchdog.Watch(limit, func(dog *watchdog.Dog) { verdicts <- test.Run(dog, in) })
	if stall == nil {
		return <-verdicts, false
	}
	call := "a call"
	if n := len(stall.Calls); n > 0 {
		call = stall.Calls[n-1].Method
	}
	return calls.ClockVerdict{Obstacle: fmt.Sprintf("on the fake clock, %s has not returned after %v", call, stall.After)}, true
}

// concludeFakeClock reports on the fake clock after all subtests, and returns the lines for the log of a pass. A second process
// starts only now, when no subtest needs what its clean-up may remove.
func (m *machineTest) concludeFakeClock(t *testing.T) string {
	const untested = "not tested: comparisons with time.Now and dependence on the local time zone, because "
	for _, report := range m.clockScripts {
		report(t)
	}

	switch {
	case slices.Contains(m.accepted, calls.RiskFakeClock):
		return untested + "Spec.AcceptRisks accepts the risk"
	case m.clockVerdict == nil: // The user has left it out, with -short, -run or -skip.
		return untested + "the subtest fake-clock has not run"
	case t.Failed() || m.stalled.Load():
		return untested + "the test has failed"
	}

	verdict := m.clockVerdict(t)
	switch {
	case t.Failed():
	case verdict.Report != "":
		m.failOnFakeClock(t, verdict, m.replayAdvice(verdict.Script, artifacts(t)))
	case verdict.Obstacle != "":
		m.failOnFakeClock(t, verdict, "")
	}
	return verdict.Note
}

// failOnFakeClock fails the test with the obstacle of a verdict, or with its report and the origin of its steps.
func (m *machineTest) failOnFakeClock(t *testing.T, verdict calls.ClockVerdict, origin string) {
	m.failed.Store(true)
	if verdict.Obstacle == "" {
		fail(t, verdict.Report+"\n"+origin)
		return
	}

	process := "Set Spec.FakeClock or " + envFakeClock + "=1, to use a second process. That repeats the test's set-up and clean-up."
	if m.fakeClock {
		process = "Make the test's set-up work in a second process, or do without one: unset Spec.FakeClock and " + envFakeClock + "."
	}
	fail(t, fmt.Sprintf(`comparisons with time.Now cannot be tested: %s
there are three ways out:
  - End all goroutines of the state machine in its Close method, or in Spec.Close. t.Cleanup comes too late.
  - %s
  - Accept the risk that commands depend on the clock or on the time zone:
      AcceptRisks: %#v,
%s`, verdict.Obstacle, process, append(slices.Clip(m.accepted), calls.RiskFakeClock), origin))
}

// A clockScript reports on a script that needs a fake clock.
type clockScript func(*testing.T)

// startClockScript is startFakeClock for the script in the file with that name.
func (m *machineTest) startClockScript(t *testing.T, name string, s calls.Script) clockScript {
	if slices.Contains(m.accepted, calls.RiskFakeClock) {
		return func(t *testing.T) {
			t.Logf("%s is not replayed, because Spec.AcceptRisks has %q", name, calls.RiskFakeClock)
		}
	}

	complete := m.startFakeClock(t, calls.ClockInput{Log: s.Log})
	stuck := m.stalled.Load()
	return func(t *testing.T) {
		failedBefore := t.Failed()
		verdict := complete(t)
		switch {
		case stuck || (t.Failed() && !failedBefore): // The failure has been reported.
		case verdict.Note != "":
			t.Logf("%s: %s", name, verdict.Note)
		default:
			m.failOnFakeClock(t, verdict, "these steps are from "+name)
		}
	}
}
