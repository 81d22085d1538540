package plan

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// The procedures of a plan with Groups. They overlap, unless they concern the same group. Target selects a group, or for
// the last three a host.
const (
	CreateGroup Kind = "create-group" // in some variants a founder cannot start, and is stopped
	RemoveGroup Kind = "remove-group" // in some variants it is then restored from a backup
	MoveGroup   Kind = "move-group"   // in some variants from a dead host, or canceled
	StopGroup   Kind = "stop-group"   // one replica, until it is resumed
	StallGroup  Kind = "stall-group"  // its state machines are stuck while it is flooded, or they fail
	Drain       Kind = "drain"        // a host, which is dead in some variants
	LoseDisk    Kind = "lose-disk"    // a host restarts empty, and its replicas are rebuilt
	LoseJournal Kind = "lose-journal" // it is deleted or damaged after a crash
)

// GroupProcedures and GroupFaults list the kinds that a plan with Groups can have. The target of a fault is a host.
var (
	GroupProcedures = []Kind{CreateGroup, RemoveGroup, MoveGroup, StopGroup, StallGroup, Drain, LoseDisk, LoseJournal}
	GroupFaults     = []Kind{Crash, PowerLoss, Blackout, Restart, Isolate, CutLink, Freeze, Reset, LoseAnswers, BlackHole, Delay,
		Throttle, Hold, Garble, ClockJump, DiskStall, DiskFull, DiskError, Descriptors, SlowApply}
)

// Draw returns the plan that a hunt runs for a seed: that of NewGroups for one seed in eight, and otherwise that of New.
func Draw(seed uint64) *Plan {
	if rand.New(rand.NewPCG(seed, 56)).IntN(8) == 0 {
		return NewGroups(seed)
	}
	return New(seed)
}

// NewGroups draws a plan in which each machine hosts several groups.
func NewGroups(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 57))
	const ms, window = time.Millisecond, 3000
	p := &Plan{Format: Format, Seed: seed, Groups: 2 + r.IntN(4), Replicas: pick(r, 3, 3, 3, 3, 3, 3, 3, 1), Duration: 4 * time.Second,
		Pause: millis(r, 50, 120), Latency: pick(r, ms/10, ms, 5*ms), SyncTime: pick(r, ms/5, 2*ms, 10*ms),
		SnapshotBytes: pick[uint64](r, 16<<10, 16<<10, 256<<10), Tight: r.IntN(3) == 0, Secure: r.IntN(10) == 0}
	add := func(k Kind, at time.Duration) {
		p.Steps = append(p.Steps, Step{At: at, Kind: k, Target: r.IntN(60), For: millis(r, 20, pick(r, 300, 1000, 3000)), Variant: r.IntN(12)})
	}
	faults := []Kind{pick(r, Crash, PowerLoss, PowerLoss, Blackout, Restart), pick(r, GroupFaults...), pick(r, GroupFaults...)}
	for range 1 + r.IntN(4) {
		at := millis(r, 0, window)
		add(pick(r, MoveGroup, pick(r, GroupProcedures...), pick(r, GroupProcedures...), pick(r, GroupProcedures...)), at)
		for range r.IntN(3) { // these strike while it is in progress
			add(pick(r, faults...), at+time.Duration(r.Int64N(int64(20*(p.Latency+p.SyncTime)))))
		}
	}
	for range r.IntN(4) {
		add(pick(r, faults...), millis(r, 0, window))
	}
	drawAims(r, p)
	p.Steps = slices.DeleteFunc(p.Steps, func(s Step) bool { return s.On == ClientByte }) // clients call the hosts directly
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return p
}

// checkKinds returns an error if the plan has a step or a setting that its kind of run lacks.
func (p *Plan) checkKinds() error {
	faults, procedures := Faults, Procedures
	if p.Groups != 0 {
		faults, procedures = GroupFaults, GroupProcedures
		if p.Groups < 0 || p.Groups > 100 || p.Service || p.Durable || p.QuotaBytes != 0 || p.OldVersion != 0 || p.Options != (Options{}) {
			return errors.New("groups must be from 0 to 100, and excludes service, durable, quota_bytes, old_version and options")
		}
	}
	for i, s := range p.Steps {
		if !slices.Contains(faults, s.Kind) && !slices.Contains(procedures, s.Kind) {
			return fmt.Errorf("step %d has the unknown kind %q; the kinds are %v and %v", i+1, s.Kind, faults, procedures)
		}
	}
	return nil
}
