package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// drawCalls adds the steps that need particular settings, or that are cheap enough to be in many plans. It has its own
// generator, so that it changes no other draw.
func drawCalls(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 21))
	// maybe adds a step to one plan in n, and reports whether it has.
	maybe := func(kind Kind, n int, from time.Duration) bool {
		if r.IntN(n) > 0 {
			return false
		}
		at := from + time.Duration(r.Int64N(int64(p.Duration*3/4-from)+1)).Truncate(time.Millisecond)
		p.Steps = append(p.Steps, Step{At: at, Kind: kind, Target: pick(r, Leader, r.IntN(60)),
			For: time.Duration(50+r.IntN(2000)) * time.Millisecond, Variant: r.IntN(12)})
		return true
	}
	if !p.Dense && maybe(Backups, 7, p.Duration/2) { // late, because it silences the clients
		p.Durable = p.Durable || r.IntN(2) == 0
		if r.IntN(6) > 0 { // the log's memory, not its size on disk, then calls for snapshots
			p.SnapshotBytes = 4 << 20
		}
	}
	if p.Durable { // until snapshots have one planner
		p.Steps = slices.DeleteFunc(p.Steps, func(s Step) bool { return s.Kind == Backups })
	}
}
