// Package plan describes a run of the whole server: what a seed decides before it, and its result. It does not import
// the server, so that simrun can handle plans without linking the code under test.
package plan

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
)

// Format is the version of a plan's JSON encoding. Format 2 only adds fields and kinds, so a plan in format 1 is read
// as it is.
const Format = 2

// Plan holds the settings and the fault schedule of a run. Durations are nanoseconds in JSON.
type Plan struct {
	Format int `json:"format"`
	// Seed determines everything that the plan leaves open: requests, latencies and the order of goroutines.
	Seed     uint64 `json:"seed"`
	Replicas int    `json:"replicas"`
	// Duration is how long clients run. Recovery is checked afterwards.
	Duration time.Duration `json:"duration"`
	// Pause is the mean time between two requests of a client.
	Pause    time.Duration `json:"pause"`
	Latency  time.Duration `json:"latency"`
	SyncTime time.Duration `json:"sync_time"`
	// SnapshotBytes is server.Config's. Tight makes the limits on queues and messages small enough to be reached.
	SnapshotBytes uint64 `json:"snapshot_bytes"`
	Tight         bool   `json:"tight"`
	// Large makes some values tens of kilobytes long.
	Large bool `json:"large"`
	// Service replaces the key-value store with a program of package service.
	Service bool `json:"service,omitempty"`
	// Groups, if not zero, replaces the store with that many groups of package multiraft. Each has Replicas members,
	// and there are one or two more hosts than that.
	Groups int `json:"groups,omitempty"`
	// Durable gives the state machine its own disk. The store then runs on bbolt.
	Durable bool `json:"durable,omitempty"`
	// Secure turns on TLS and tokens.
	Secure bool `json:"secure,omitempty"`
	// Dense makes the run short, with many requests in flight and faults in quick succession.
	Dense bool `json:"dense,omitempty"`
	// QuotaBytes, if not zero, bounds the size of the store.
	QuotaBytes uint64 `json:"quota_bytes,omitempty"`
	// OldVersion, if not zero, is the highest cluster version that the replicas support before the step Upgrade.
	OldVersion uint32  `json:"old_version,omitempty"`
	Options    Options `json:"options,omitzero"`

	Steps []Step `json:"steps"`
}

// Step is a fault or an operator's procedure. Procedures run one at a time, so they may begin later than At.
type Step = engine.Step

// Leader is the Target that selects whichever member leads at the time.
const Leader = engine.Active

// Kind is a type of step.
type Kind = engine.Kind

// Faults.
const (
	Crash       Kind = "crash"        // the process is killed
	PowerLoss   Kind = "power-loss"   // of one machine, in some variants between two changes to a directory
	Blackout    Kind = "blackout"     // a power loss of all machines
	Isolate     Kind = "isolate"      // from its peers, in one or both directions; clients still reach it
	CutLink     Kind = "cut-link"     // between two replicas
	Freeze      Kind = "freeze"       // the process stops; in odd variants also its network and disk, as in a paused virtual machine
	Reset       Kind = "reset"        // connections are reset
	LoseAnswers Kind = "lose-answers" // answers to clients break off; in even variants, all that it sends is dropped
	BlackHole   Kind = "black-hole"   // its connections drop everything forever, but new ones work
	Delay       Kind = "delay"        // its links have a high latency
	Throttle    Kind = "throttle"     // its links are slow
	Hold        Kind = "hold"         // some of its connections are held back, while others continue
	Garble      Kind = "garble"       // bytes between it and its peers are damaged
	Strangers   Kind = "strangers"    // other programs send bad bytes to its peer port
	Elections   Kind = "elections"    // one follows another, often with the same winner
	ClockJump   Kind = "clock-jump"   // its wall clock jumps, and later jumps back
	DiskStall   Kind = "disk-stall"
	DiskFull    Kind = "disk-full"
	DiskError   Kind = "disk-error"
	Descriptors Kind = "descriptors" // no file can be opened
	SlowApply   Kind = "slow-apply"  // the state machine is stuck
	ReadOnly    Kind = "read-only"   // clients stop writing, so that no entry carries the time
	Idle        Kind = "idle"        // clients, probes and lock holders send nothing
)

// Procedures.
const (
	Restart          Kind = "restart" // a graceful shutdown
	Transfer         Kind = "transfer"
	Overload         Kind = "overload" // all disks or all processes stop at once, mostly after the last fault
	Snapshot         Kind = "snapshot"
	Backups          Kind = "backups"          // they overlap and fail, and then writes fill the log's memory
	SlowSnapshot     Kind = "slow-snapshot"    // a backup's snapshot takes long, and meets writes, a full log or a restart
	Reload           Kind = "reload"           // limits and timeouts change
	InvalidRequests  Kind = "invalid-requests" // invalid changes, transfers, commands and settings
	FillQuota        Kind = "fill-quota"       // see Plan.QuotaBytes
	Upgrade          Kind = "upgrade"          // see Plan.OldVersion
	Demote           Kind = "demote"           // a voter becomes a learner, and a voter again
	Join             Kind = "join"
	Remove           Kind = "remove"
	Move             Kind = "move"              // one or all replicas restart at new addresses
	Wipe             Kind = "wipe"              // a replica restarts on an empty disk, and is then replaced
	WrongFlags       Kind = "wrong-flags"       // a replica restarts with another tick, ID or cluster
	SecondCluster    Kind = "second-cluster"    // a second cluster runs at a replica's addresses
	IdleLearner      Kind = "idle-learner"      // a member is added and never started
	CatchUp          Kind = "catch-up"          // a replica misses a snapshot, and meets a fault while it catches up
	AbandonedRemoval Kind = "abandoned-removal" // a removal is requested from a leader that cannot commit it, and given up
	Restore          Kind = "restore"           // a new cluster is founded from a backup, at the same addresses
	Rotate           Kind = "rotate"            // the CA, the certificates and the token are replaced; needs Secure
	BadCredentials   Kind = "bad-credentials"   // clients and a member have invalid credentials or none; needs Secure
	Recover          Kind = "recover"           // a majority is lost, and a survivor is recovered
)

// Faults and Procedures list all kinds.
var (
	Faults = []Kind{Crash, PowerLoss, Blackout, Isolate, CutLink, Freeze, Reset, LoseAnswers, BlackHole, Delay, Throttle, DiskStall, DiskFull,
		DiskError, Descriptors, Hold, Garble, Strangers, Elections, ClockJump, SlowApply, ReadOnly, Idle, CommandsAtRunning}
	Procedures = []Kind{Restart, Transfer, Snapshot, Backups, SlowSnapshot, Reload, Join, Remove, Move, Wipe, WrongFlags, SecondCluster, IdleLearner,
		InvalidRequests, FillQuota, Upgrade, Demote, CatchUp, AbandonedRemoval, Restore, Recover, Rotate, BadCredentials,
		Corrupt, WrongState, DamagedState, WrongDirectory, WrongMembers, CommandAtStopped, RestoreEach, RecoverSeveral, Overload}
)

// Describe implements engine.Plan.
func (p *Plan) Describe(s Step) string { return s.Text("the leader") }

// Schedule implements engine.Plan.
func (p *Plan) Schedule() (uint64, []Step) { return p.Seed, p.Steps }

// WithSchedule implements engine.Plan.
func (p *Plan) WithSchedule(seed uint64, steps []Step) engine.Plan {
	q := *p
	q.Seed, q.Steps = seed, steps
	return &q
}

// Simpler implements engine.Plan.
func (p *Plan) Simpler() (plans []engine.Plan) {
	add := func(applies bool, change func(*Plan)) {
		if q := *p; applies {
			change(&q)
			plans = append(plans, &q)
		}
	}
	add(p.Large, func(q *Plan) { q.Large = false })
	add(p.Tight, func(q *Plan) { q.Tight = false })
	add(p.Replicas > 3, func(q *Plan) { q.Replicas = 3 })
	return plans
}

// New draws a plan for one group. Each plan uses only a few kinds of step, so that rare combinations come up often.
func New(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	const ms = time.Millisecond
	p := &Plan{Format: Format, Seed: seed, Replicas: pick(r, 3, 3, 3, 3, 3, 3, 5, 1), Duration: 8 * time.Second,
		Pause: pick(r, 80*ms, 160*ms, 240*ms), Latency: pick(r, ms/10, ms, 5*ms), SyncTime: pick(r, ms/5, 2*ms, 10*ms),
		SnapshotBytes: pick[uint64](r, 16<<10, 256<<10, 4<<20), Tight: r.IntN(3) == 0, Large: r.IntN(8) == 0}
	if p.Large { // large values are expensive to simulate
		p.Pause = 240 * ms
	}
	var kinds []Kind
	for range 1 + r.IntN(4) {
		kinds = append(kinds, pick(r, Faults...))
	}
	for range r.IntN(5) {
		kinds = append(kinds, pick(r, repeatable...))
	}
	steps, longest := 3+r.IntN(12), 3*time.Second
	if r.IntN(5) == 0 { // a few long faults test availability while a majority is healthy
		steps, longest, p.Duration, p.Pause = 1+r.IntN(3), 30*time.Second, 14*time.Second, 400*ms
	}
	for range steps {
		s := Step{At: time.Duration(r.Int64N(int64(6*time.Second/ms))) * ms, Kind: pick(r, kinds...), Target: Leader,
			For: min(12*time.Second, 50*ms+time.Duration(r.Int64N(int64(longest/ms)))*ms), Variant: r.IntN(12)}
		if r.IntN(2) == 0 {
			s.Target = r.IntN(60)
		}
		if n := len(p.Steps); n > 0 && r.IntN(3) == 0 { // it strikes in the middle of the previous step's first requests
			s.At = p.Steps[n-1].At + time.Duration(r.Int64N(int64(8*p.Latency+2*p.SyncTime)))
		}
		if disaster := func(s Step) bool { return s.Kind == Restore || s.Kind == Recover }; !disaster(s) ||
			!slices.ContainsFunc(p.Steps, disaster) || r.IntN(4) == 0 {
			p.Steps = append(p.Steps, s)
		}
	}
	drawFaults(p)
	drawService(p)
	drawState(p)
	drawCalls(p)
	drawOverload(p)
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return p
}

func pick[T comparable](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// Check returns an error if a plan, which a user may have edited, cannot be run.
func (p *Plan) Check() error {
	within := func(d, low time.Duration) bool { return d >= low && d <= time.Hour }
	switch {
	case p.Format < 1 || p.Format > Format:
		return fmt.Errorf("the plan has format %d, and this build reads formats 1 to %d", p.Format, Format)
	case p.Replicas < 1 || p.Replicas > 5:
		return errors.New("replicas must be from 1 to 5")
	case !within(p.Duration, 0) || !within(p.Pause, time.Millisecond):
		return errors.New("duration must be from 0 to 1 h, and pause from 1 ms to 1 h, in nanoseconds")
	case p.OldVersion > 3 || p.QuotaBytes != 0 && (p.OldVersion != 0 || p.QuotaBytes < 64<<10):
		return errors.New("old_version must be at most 3; quota_bytes must be at least 65536, and excludes old_version")
	case p.Options.SnapshotInterval < 0 || p.Options.RetainSnapshots < 0:
		return errors.New("options must not be negative")
	case min(p.Latency, p.SyncTime) < 0 || max(p.Latency, p.SyncTime) > 20*time.Millisecond:
		return errors.New("latency and sync_time must be from 0 to 20 ms, in nanoseconds, so that elections can succeed; " +
			"for more, use the steps delay and disk-stall")
	}
	for i, s := range p.Steps {
		if err := s.Check(moments); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		} else if s.On != "" && !slices.Contains(aimable, s.Kind) {
			return fmt.Errorf("step %d: %s cannot wait for a moment; these kinds can: %v", i+1, s.Kind, aimable)
		}
	}
	return p.checkKinds()
}
