// Package program connects the tests of package progsim to package runner: it draws their plans and builds their
// workers. A plan knows nothing about the program but the [Model] that its test declares.
package program

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// Format is the version of a plan's JSON encoding.
const Format = 1

// Plan holds the settings and the fault schedule of a run. Durations are nanoseconds in JSON.
type Plan struct {
	Format int `json:"format"`
	Test
	// Machines names the targets in descriptions, and has no effect on the run.
	Machines []string `json:"machines,omitempty"`
	// Seed determines everything that the plan leaves open: random numbers, latencies and the order of goroutines.
	Seed uint64 `json:"seed"`
	// Duration is the least time for which the workload runs. Recovery is checked afterwards.
	Duration time.Duration `json:"duration"`
	// Latency and SyncTime are means: of a one-way trip, and of an fsync.
	Latency  time.Duration `json:"latency"`
	SyncTime time.Duration `json:"sync_time"`
	// Until the faults end, LossPercent of the datagrams are lost, as many duplicated and as many late. And if the test
	// asks for Clock, each wall clock is off by up to Skew.
	LossPercent int           `json:"loss_percent,omitempty"`
	Skew        time.Duration `json:"skew,omitempty"`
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
	Kill      engine.Kind = "kill"      // of one process or all; connections may be left half-open
	Restart   engine.Kind = "restart"   // a graceful shutdown, if the machine has one
	Freeze    engine.Kind = "freeze"    // all its goroutines stop
	Pause     engine.Kind = "pause"     // single goroutines sleep at locks and channel operations
	SlowDisk  engine.Kind = "slow-disk" // its syncs are slow, or wait until the fault ends

	PowerLoss engine.Kind = "power-loss" // a kill of one machine or all that loses unsynced changes
	DiskError engine.Kind = "disk-error" // its disk is full, or fails writes or syncs
	Clock     engine.Kind = "clock"      // its wall clock jumps, and back at the end
)

// The moments. One is rare if few of its occurrences so far came from its place in the code.
const (
	Syncing      engine.Moment = "syncing"
	Synced       engine.Moment = "synced"
	RareSyncing  engine.Moment = "rare-syncing"
	RareSynced   engine.Moment = "rare-synced"
	Connected    engine.Moment = "connected" // a connection has been dialed or accepted
	Changing     engine.Moment = "changing"  // a call is about to write, create, truncate, rename or remove a file
	RareChanging engine.Moment = "rare-changing"
	Rebooted     engine.Moment = "rebooted" // a machine boots for the second time or later
)

// Faults lists the kinds of step that are on by default, and Optional those that a test must ask for.
var (
	Faults   = []engine.Kind{Partition, Delay, Stall, Reset, Kill, Restart, Freeze, Pause, SlowDisk}
	Optional = []engine.Kind{PowerLoss, DiskError, Clock}
)

// moments are those at which any step can aim.
var moments = []engine.Moment{Syncing, Synced, RareSyncing, RareSynced, Connected, Changing, RareChanging}

// LongestDefault is the longest fault of a test without a time scale.
const LongestDefault = 8*time.Second + shortest

const shortest = 10 * time.Millisecond

// Draw draws the plan of a seed. Each plan has only a few kinds of fault and of moment, and its own time scale, so that
// rare combinations come up often whatever the program's timeouts are.
func (t Test) Draw(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	const ms = time.Millisecond
	below := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	p := &Plan{Format: Format, Test: t, Machines: t.Model.Machines, Seed: seed,
		Duration: pick[time.Duration](r, 10, 20, 20, 40) * time.Second,
		Latency:  pick(r, ms/10, ms, 5*ms, 20*ms), SyncTime: pick(r, ms/5, 2*ms, 10*ms), LossPercent: pick(r, 0, 1, 5, 20)}
	if t.Model.Injects(Clock) {
		p.Skew = pick(r, 0, 5*ms, 250*ms, 5*time.Second)
	}
	kinds := t.Model.drawKinds(r)
	if len(kinds) == 0 {
		return p
	}

	longest := pick(r, 500*ms, 2*time.Second, 4*time.Second, LongestDefault-shortest)
	if scale := t.Model.TimeScale; scale > 0 && r.IntN(2) == 0 {
		longest = pick(r, scale/2, 2*scale, 2*scale)
		p.Duration = max(p.Duration, pick[time.Duration](r, 2, 4)*longest)
	}
	gap := max(longest/pick[time.Duration](r, 1, 2, 4), 300*ms)

	aims, aimedQuarters := []engine.Moment{pick(r, moments...), pick(r, moments...)}, r.IntN(4)
	for at := below(2 * gap); at < p.Duration; at += below(2 * gap) {
		s := engine.Step{At: at.Round(ms), Kind: pick(r, kinds...), Target: pick(r, engine.Active, r.IntN(60)),
			For: (shortest + below(longest)).Round(ms), Variant: r.IntN(variants)}
		if r.IntN(4) < aimedQuarters {
			s.On = pick(r, aims...)
			s.Count = 1 + r.IntN(4)
			if r.IntN(2) == 0 { // the consequences are on their way
				s.After = below(3 * (p.Latency + p.SyncTime)).Round(time.Microsecond)
			}
		}
		p.Steps = append(p.Steps, s)
	}

	if t.Model.Injects(Kill) && t.Model.Injects(PowerLoss) && r.IntN(3) == 0 {
		p.addInterruptedSyncs(r)
	}
	return p
}

// addInterruptedSyncs adds kills during a sync, each with a power loss soon after the next boot. The program then finds
// data that looks complete but is not durable, and loses it unless it syncs what it has recovered.
func (p *Plan) addInterruptedSyncs(r *rand.Rand) {
	const gapMax = 8 * time.Second
	for at := time.Duration(0); ; {
		at += time.Duration(r.Int64N(int64(gapMax))).Round(time.Millisecond)
		if at >= p.Duration {
			break
		}

		// Recovery may take anything from a millisecond to a second.
		after := time.Duration(1 + r.Int64N(int64(time.Second/time.Microsecond>>r.IntN(8))))
		p.Steps = append(p.Steps,
			engine.Step{At: at, Kind: Kill, Target: engine.Active, For: shortest, On: Syncing, Count: 1 + r.IntN(3)},
			engine.Step{At: at, Kind: PowerLoss, Target: engine.Active, For: shortest, Variant: r.IntN(variants),
				On: Rebooted, Count: 1, After: after * time.Microsecond})
	}
	slices.SortStableFunc(p.Steps, byTime)
}

func byTime(a, b engine.Step) int { return cmp.Compare(a.At, b.At) }

// Has reports whether the plan has a step of a kind.
func (p *Plan) Has(k engine.Kind) bool {
	return slices.ContainsFunc(p.Steps, func(s engine.Step) bool { return s.Kind == k })
}

// drawKinds draws the kinds of fault of one plan. A kind that it returns twice is twice as frequent.
func (m Model) drawKinds(r *rand.Rand) (kinds []engine.Kind) {
	on := slices.DeleteFunc(slices.Concat(Faults, Optional), func(k engine.Kind) bool {
		return !m.Injects(k) || (k == Partition && len(m.Machines) == 1)
	})
	if len(on) == 0 {
		return nil
	}
	for range 1 + r.IntN(4) {
		kinds = append(kinds, pick(r, on...))
	}

	// The first makes roles change, the second widens races, and the third exposes what others have left on the disk.
	for _, common := range []engine.Kind{Partition, Pause, PowerLoss} {
		if r.IntN(2) == 0 && slices.Contains(on, common) {
			kinds = append(kinds, common)
		}
	}
	// This kind has three forms, each of which reaches other code.
	if slices.Contains(on, DiskError) && r.IntN(3) == 0 {
		kinds = append(kinds, DiskError)
	}
	return kinds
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
	case p.LossPercent < 0 || p.LossPercent > 100 || p.Skew < 0 || p.Skew > time.Hour:
		return errors.New("loss_percent must be from 0 to 100, and skew from 0 to 1 h")
	case !slices.IsSortedFunc(p.Steps, byTime):
		return errors.New("the steps must be in the order of their times")
	}
	for i, s := range p.Steps {
		if err := cmp.Or(CheckFault(s.Kind), s.Check(append(slices.Clip(moments), Rebooted))); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// CheckFault returns an error unless k is one of Faults or Optional.
func CheckFault(k engine.Kind) error {
	if all := slices.Concat(Faults, Optional); !slices.Contains(all, k) {
		return fmt.Errorf("the fault %q is unknown; the faults are %v", k, all)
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
func (p *Plan) Simpler() (simpler []engine.Plan) {
	add := func(change func(*Plan)) {
		q := *p
		change(&q)
		simpler = append(simpler, &q)
	}
	if half := p.Duration / 2; half >= time.Second && (len(p.Steps) == 0 || half >= p.Steps[len(p.Steps)-1].At) {
		add(func(q *Plan) { q.Duration = half })
	}
	if p.LossPercent > 0 {
		add(func(q *Plan) { q.LossPercent = 0 })
	}
	if p.Skew > 0 {
		add(func(q *Plan) { q.Skew = 0 })
	}
	return simpler
}

var meanings = map[engine.Property]string{
	engine.Linearizability: "each call appears to take effect at one instant between its start and its return",
	engine.NoCrash:         "no machine panics, exits or fails to start",
	engine.NoDeadlock:      "after the faults end, every call and shutdown returns, and every mutex becomes free",
	engine.NoLeak:          "a machine that has shut down leaves no goroutine",
	engine.Recovery:        "after the faults end, every machine starts, and the checks of Eventually pass",
	engine.Determinism:     "the same plan yields the same run",
	engine.ValidTest:       "the test uses package progsim as documented",
}

// Meaning implements engine.Plan.
func (p *Plan) Meaning(property engine.Property) string {
	return cmp.Or(meanings[property], "a property that the test checks")
}
