// Package program connects the tests of package progsim to package runner: it draws their plans and builds their
// workers. A plan knows nothing about the program, not even the number of its machines.
package program

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
)

// Format is the version of a plan's JSON encoding.
const Format = 1

// Plan holds the settings and the fault schedule of a run. Durations are nanoseconds in JSON.
type Plan struct {
	Format int `json:"format"`
	Test
	// Seed determines everything that the plan leaves open: random numbers, latencies and the order of goroutines.
	Seed uint64 `json:"seed"`
	// Duration is the least time for which the workload runs. Recovery is checked afterwards.
	Duration time.Duration `json:"duration"`
	// Latency and SyncTime are means: of a one-way trip, and of an fsync.
	Latency  time.Duration `json:"latency"`
	SyncTime time.Duration `json:"sync_time"`
	// Steps are in the order of their times. The target engine.Active is the machine that has reached the step's
	// moment or, without a moment, the one that has lately sent the most to the others.
	Steps []engine.Step `json:"steps"`
}

// The faults.
const (
	Partition engine.Kind = "partition" // of one machine in one or both directions, of one link, or into two sides
	Delay     engine.Kind = "delay"     // its links have a high latency
	Stall     engine.Kind = "stall"     // some of its connections are held back, while others continue
	Reset     engine.Kind = "reset"     // some of its connections are reset
	Kill      engine.Kind = "kill"      // of one process or all; in odd variants, connections are left half-open
	Restart   engine.Kind = "restart"   // a graceful shutdown, if the machine has one
	Freeze    engine.Kind = "freeze"    // all its goroutines stop
	Pause     engine.Kind = "pause"     // single goroutines sleep at locks and channel operations
	SlowDisk  engine.Kind = "slow-disk" // its syncs are slow or, in even variants, wait until the fault ends
)

// The moments. A sync is rare if few of the syncs so far came from its place in the code.
const (
	Syncing     engine.Moment = "syncing"
	Synced      engine.Moment = "synced"
	RareSyncing engine.Moment = "rare-syncing"
	RareSynced  engine.Moment = "rare-synced"
	Connected   engine.Moment = "connected" // a connection has been dialed or accepted
)

// Faults lists all kinds of step.
var Faults = []engine.Kind{Partition, Delay, Stall, Reset, Kill, Restart, Freeze, Pause, SlowDisk}

var moments = []engine.Moment{Syncing, Synced, RareSyncing, RareSynced, Connected}

// Draw draws the plan of a seed. Each plan has only a few kinds of fault and of moment, and its own time scale, so that
// rare combinations come up often whatever the program's timeouts are.
func (t Test) Draw(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	const ms = time.Millisecond
	below := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	p := &Plan{Format: Format, Test: t, Seed: seed, Duration: pick[time.Duration](r, 10, 20, 20, 40) * time.Second,
		Latency: pick(r, ms/10, ms, 5*ms, 20*ms), SyncTime: pick(r, ms/5, 2*ms, 10*ms)}
	var kinds []engine.Kind
	for range 1 + r.IntN(4) {
		kinds = append(kinds, pick(r, Faults...))
	}
	for _, common := range []engine.Kind{Partition, Pause} { // one makes roles change, and the other widens races
		if r.IntN(2) == 0 {
			kinds = append(kinds, common)
		}
	}
	aims, aimedQuarters := []engine.Moment{pick(r, moments...), pick(r, moments...)}, r.IntN(4)
	longest := pick(r, 500*ms, 2*time.Second, 4*time.Second, 8*time.Second)
	gap := max(longest/pick[time.Duration](r, 1, 2, 4), 300*ms)
	for at := below(2 * gap); at < p.Duration; at += below(2 * gap) {
		s := engine.Step{At: at.Round(ms), Kind: pick(r, kinds...), Target: pick(r, engine.Active, r.IntN(60)),
			For: (10*ms + below(longest)).Round(ms), Variant: r.IntN(12)}
		if r.IntN(4) < aimedQuarters {
			if s.On, s.Count = pick(r, aims...), 1+r.IntN(4); r.IntN(2) == 0 { // the consequences are on their way
				s.After = below(3 * (p.Latency + p.SyncTime)).Round(time.Microsecond)
			}
		}
		p.Steps = append(p.Steps, s)
	}
	return p
}

func pick[T comparable](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Check implements engine.Plan.
func (p *Plan) Check() error {
	switch {
	case p.Format != Format:
		return fmt.Errorf("the plan has format %d, and this build reads format %d", p.Format, Format)
	case p.Package == "" || p.Name == "":
		return errors.New("package and test must be set")
	case min(p.Duration, p.Latency, p.SyncTime) < 0 || p.Duration > time.Hour || max(p.Latency, p.SyncTime) > time.Second:
		return errors.New("duration must be from 0 to 1 h, and latency and sync_time from 0 to 1 s, in nanoseconds")
	case !slices.IsSortedFunc(p.Steps, func(a, b engine.Step) int { return cmp.Compare(a.At, b.At) }):
		return errors.New("the steps must be in the order of their times")
	}
	for i, s := range p.Steps {
		if err := cmp.Or(CheckFault(s.Kind), s.Check(moments)); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// CheckFault returns an error unless k is one of Faults.
func CheckFault(k engine.Kind) error {
	if !slices.Contains(Faults, k) {
		return fmt.Errorf("the fault %q is unknown; the faults are %v", k, Faults)
	}
	return nil
}

// Schedule implements engine.Plan.
func (p *Plan) Schedule() (uint64, []engine.Step) { return p.Seed, p.Steps }

// WithSchedule implements engine.Plan.
func (p *Plan) WithSchedule(seed uint64, steps []engine.Step) engine.Plan {
	q := *p
	q.Seed, q.Steps = seed, steps
	return &q
}

// Simpler implements engine.Plan.
func (p *Plan) Simpler() []engine.Plan {
	q := *p
	if q.Duration /= 2; q.Duration < time.Second || len(p.Steps) > 0 && q.Duration < p.Steps[len(p.Steps)-1].At {
		return nil
	}
	return []engine.Plan{&q}
}

// Describe implements engine.Plan.
func (p *Plan) Describe(s engine.Step) string {
	if s.On != "" {
		return s.Text("the machine that has reached the moment")
	}
	return s.Text("the busiest machine")
}

var meanings = map[engine.Property]string{
	engine.Linearizability: "each call appears to take effect at one instant between its start and its return",
	engine.NoCrash:         "no machine panics, exits or fails to start",
	engine.NoDeadlock:      "after the faults end, every call and shutdown returns, and every mutex becomes free",
	engine.NoLeak:          "a machine that has shut down leaves no goroutine",
	engine.Recovery:        "after the faults end, the checks of Eventually pass",
	engine.Determinism:     "the same plan yields the same run",
	engine.ValidTest:       "the test uses package progsim as documented",
}

// Meaning implements engine.Plan.
func (p *Plan) Meaning(property engine.Property) string {
	return cmp.Or(meanings[property], "a property that the test checks")
}
