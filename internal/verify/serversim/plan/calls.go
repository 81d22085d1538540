package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Options are the settings of the replicas that most plans leave alone.
type Options struct {
	// SnapshotInterval, LogMemoryPercent and RetainSnapshots are server.Config's.
	SnapshotInterval time.Duration `json:"snapshot_interval,omitempty"`
	LogMemoryPercent uint32        `json:"log_memory_percent,omitempty"`
	RetainSnapshots  int           `json:"retain_snapshots,omitempty"`
	// SnapshotDir keeps the snapshots apart from the log.
	SnapshotDir bool `json:"snapshot_dir,omitempty"`
	// Record makes each process record its inputs, which are replayed when it exits.
	Record   bool `json:"record,omitempty"`
	NoLeases bool `json:"no_leases,omitempty"`
}

// drawCalls adds the steps that need particular settings, or that are cheap enough to be in many plans. It has its own
// generator, so that it changes no other draw.
func drawCalls(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 21))
	drop := func(kinds ...Kind) {
		p.Steps = slices.DeleteFunc(p.Steps, func(s Step) bool { return slices.Contains(kinds, s.Kind) })
	}
	// maybe adds a step to one plan in n, keeps only the first step of its kind, and reports whether there is one.
	maybe := func(kind Kind, n int, from time.Duration) bool {
		s := Step{At: from + time.Duration(r.Int64N(int64(p.Duration*3/4-from)+1)).Truncate(time.Millisecond), Kind: kind,
			Target: pick(r, Leader, r.IntN(60)), For: time.Duration(50+r.IntN(2000)) * time.Millisecond, Variant: r.IntN(12)}
		if r.IntN(n) > 0 {
			at := slices.IndexFunc(p.Steps, func(s Step) bool { return s.Kind == kind })
			if at < 0 {
				return false
			}
			s = p.Steps[at]
		}
		drop(kind)
		p.Steps = append(p.Steps, s)
		return true
	}
	p.Options = Options{SnapshotInterval: pick(r, 0, 0, 0, 0, 0, 0, 0, 900*time.Millisecond), LogMemoryPercent: pick[uint32](r, 0, 0, 100),
		RetainSnapshots: pick(r, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2), Record: r.IntN(12) == 0, NoLeases: r.IntN(16) == 0}
	p.Options.SnapshotDir = p.Seed%7 < 2
	maybe(InvalidRequests, 5, 0)
	if maybe(SlowSnapshot, 6, 0) {
		p.Durable = p.Durable || r.IntN(3) == 0
	}
	if p.Dense {
		drop(Backups)
	} else if maybe(Backups, 10, p.Duration/2) { // late, because it silences the clients
		p.Durable = p.Durable || r.IntN(2) == 0
		if r.IntN(6) > 0 { // only the log's memory then calls for snapshots
			p.SnapshotBytes, p.Options.SnapshotInterval, p.Options.RetainSnapshots = 4<<20, 0, 0
		}
	}
	if p.only(repeatable) && (maybe(Upgrade, 10, 0) || p.Service && maybe(Upgrade, 5, 0)) {
		if p.OldVersion = pick[uint32](r, 1, 2, 3); p.Service { // its version 1 has a history ID, and lacks a command
			p.OldVersion = pick[uint32](r, 1, 1, 1, 2)
		} else if p.OldVersion == 1 && !p.only(unaffectedByHistory) {
			p.OldVersion = 2
		}
		drop(FillQuota)
		return
	}
	if drop(Upgrade); p.Service {
		drop(FillQuota)
	} else if maybe(FillQuota, 20, 0) {
		p.QuotaBytes, p.Large = 128<<10, false
	}
}

// unaffectedByHistory are the procedures that work without the history ID, which cluster version 1 lacks.
var unaffectedByHistory = []Kind{Restart, Transfer, Snapshot, Backups, SlowSnapshot, Reload, Join, Remove, Move, WrongFlags, IdleLearner, CatchUp,
	AbandonedRemoval, InvalidRequests, Demote, Upgrade}

// only reports whether all of the plan's procedures are of the given kinds.
func (p *Plan) only(kinds []Kind) bool {
	return !slices.ContainsFunc(p.Steps, func(s Step) bool { return slices.Contains(Procedures, s.Kind) && !slices.Contains(kinds, s.Kind) })
}
