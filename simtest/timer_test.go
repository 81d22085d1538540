package simtest_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// A schedule returns the next due time of a timer that has fired.
type schedule func(due, now uint64) uint64

// metronome counts the clients' commands, and has a timer that never ends. Due reuses the memory of its command.
type metronome struct {
	n, due  uint64
	next    schedule
	command []byte
}

func (m *metronome) Apply(_, now uint64, command, reply []byte) []byte {
	if string(command) == "add" {
		m.n++
	} else if now >= m.due {
		m.due = m.next(m.due, now)
	}
	return m.Query(nil, reply)
}

func (m *metronome) Due() (uint64, []byte) {
	m.command = fmt.Append(m.command[:0], "beat ", m.due)
	return m.due, m.command
}

func (m *metronome) Query(_, reply []byte) []byte { return fmt.Append(reply, m.n) }
func (m *metronome) Digest() uint64               { return m.n<<40 + m.due }
func (m *metronome) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(m.n, m.due)) }

func (m *metronome) Restore(r io.Reader) error {
	_, err := fmt.Fscan(io.MultiReader(r, strings.NewReader(" 0 0")), &m.n, &m.due) // r may be empty
	return err
}

func (s schedule) Machine() replica.StateMachine           { return &metronome{next: s} }
func (s schedule) Model() linearizability.Model            { return sumWorkload{} }
func (s schedule) Caller(n int, c *sim.Choices) sim.Caller { return sumWorkload{}.Caller(n, c) }

func TestPeriodicTimersPass(t *testing.T) {
	for name, next := range map[string]schedule{
		"tick":     func(_, now uint64) uint64 { return now + 1 },
		"second":   func(_, now uint64) uint64 { return now + 100 },
		"catch-up": func(due, _ uint64) uint64 { return due + 2 },
	} {
		config := simtest.Config{Seeds: testsize.Pick[uint64](3, 60)}
		t.Run(name+"/Machine", func(t *testing.T) {
			simtest.Machine(t, simtest.Spec[*metronome]{
				New:     func() *metronome { return &metronome{next: next} },
				Command: func(*rand.Rand) []byte { return []byte("add") },
				Ignore:  []string{"command"},
				Config:  config,
			})
		})
		t.Run(name+"/Seeds", func(t *testing.T) {
			config.Workload = func() sim.Workload { return next }
			simtest.Seeds(t, config)
		})
	}
}

// The simulator stops an endless timer at the leader, so that the run can end. It then remains due at the followers.
func TestStoppedTimerIsNotOverdue(t *testing.T) {
	next := schedule(func(_, now uint64) uint64 { return now + 1 })
	const seed = 511
	everything, err := scenario.ParseFocus("")
	if err != nil {
		t.Fatal(err)
	}
	s := scenario.Draw(choice.New(seed), everything)
	s.Drill = "calm"

	r := sim.Run(&sim.Options{Seed: seed, Scenario: &s, Workload: func() sim.Workload { return next }})
	if r.Failure != nil {
		t.Errorf("the failure is %+v", r.Failure)
	}
}

// A timer that makes up for a leap of the clock needs more entries than a run's budget allows, but it is no livelock.
func TestTimerThatCatchesUpIsNoLivelock(t *testing.T) {
	next := schedule(func(due, _ uint64) uint64 { return due + 2 })
	s := sim.Plain()
	s.Replicas, s.FaultNanos, s.Drill = 1, 2e9, "calm"
	s.Disk, s.Applier = scenario.DiskScenario{}, scenario.DiskScenario{}
	s.Schedule = []scenario.Step{{AtNanos: 1e9, Do: "clock-jump", Replicas: []string{"leader"}, JumpNanos: 300_000 * s.TickNanos}}
	r := sim.Run(&sim.Options{Scenario: &s, Workload: func() sim.Workload { return next }})
	if r.Failure != nil {
		t.Errorf("the failure is %+v", r.Failure)
	}
}

func TestTimerThatStaysDuePreventsRecovery(t *testing.T) {
	for name, next := range map[string]schedule{
		"constant": func(_, _ uint64) uint64 { return 5 },
		"now":      func(_, now uint64) uint64 { return now },
	} {
		s := sim.Plain()
		s.FaultNanos = 1e9
		r := sim.Run(&sim.Options{Scenario: &s, Workload: func() sim.Workload { return next }})
		if r.Failure == nil || r.Failure.Property != sim.PropertyRecovery.Name {
			t.Errorf("%s: the failure is %+v", name, r.Failure)
		}
	}
}
