package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// drawFaults makes some plans dense, and aims some faults of every plan.
func drawFaults(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 0xfa))
	if r.IntN(5) < 2 && p.Duration < 10*time.Second {
		drawDense(r, p)
	}
	if r.IntN(12) == 0 { // they cost little, and need no other step
		p.Steps = append(p.Steps, Step{At: millis(r, 0, 2000), Kind: Strangers, Target: r.IntN(60), For: millis(r, 50, 500), Variant: r.IntN(12)})
	}
	if r.IntN(5) == 0 { // late, so that watches and sessions have a past
		p.Steps = append(p.Steps, Step{At: p.Duration * 2 / 3, Kind: LoseAnswers, For: millis(r, 500, 1500), Variant: 1})
	}
	drawAims(r, p)
}

// drawOverload adds the step Overload to one plan in six. Where it waits for the last fault, it comes last.
func drawOverload(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 55))
	s := Step{At: p.Duration, Kind: Overload, Target: Leader, For: millis(r, 50, 2400), Variant: r.IntN(12)}
	if s.Variant%4 == 3 {
		s.At = millis(r, 0, 2000)
	}
	if r.IntN(6) == 0 {
		p.Steps = append(p.Steps, s)
	}
}

// drawDense replaces the steps of a plan with many brief ones. Few of its procedures remain, because they take long.
func drawDense(r *rand.Rand, p *Plan) {
	const window = 2000 // milliseconds in which steps begin
	p.Dense, p.Duration, p.Pause = true, 2500*time.Millisecond, millis(r, 60, 140)
	p.Replicas, p.Tight = max(p.Replicas, 3), r.IntN(2) == 0
	if p.Large {
		p.Pause *= 2
	}
	kinds := []Kind{Elections, pick(r, Crash, PowerLoss, Restart, Restart), pick(r, Hold, Hold, Reset, Isolate, Freeze),
		pick(r, DiskStall, SlowApply),
		pick(r, DiskFull, DiskFull, Descriptors), DiskError, pick(r, Transfer, Snapshot, Reload, Restart)}
	for _, s := range p.Steps {
		if slices.Contains(Faults, s.Kind) && !slices.Contains(kinds, s.Kind) {
			kinds = append(kinds, s.Kind)
		}
	}
	p.Steps = nil
	for range 8 + r.IntN(8) {
		s := Step{At: millis(r, 0, window), Kind: pick(r, kinds...), Target: pick(r, Leader, r.IntN(60)),
			For: millis(r, 10, pick(r, 100, 400, 900)), Variant: r.IntN(12)}
		if s.Kind == DiskFull {
			s.For += 300 * time.Millisecond
		}
		next := s
		next.At, next.For = s.At+s.For*time.Duration(5+r.IntN(5))/10, millis(r, 50, 500)
		switch s.Kind {
		case DiskStall, SlowApply: // the next step meets a backlog
			next.Kind = pick(r, DiskFull, DiskFull, DiskError, Restart, Elections, PowerLoss, Isolate)
			p.Steps = append(p.Steps, next)
		case DiskFull, Descriptors, Hold:
			next.Kind = pick(r, Restart, Restart, Snapshot, Elections)
			p.Steps = append(p.Steps, next)
		case Snapshot: // it is interrupted
			next.Kind, next.At = pick(r, DiskError, DiskFull, Crash, Descriptors), s.At+time.Duration(r.Int64N(int64(3*p.SyncTime)))
			p.Steps = append(p.Steps, next)
		}
		p.Steps = append(p.Steps, s)
	}
}
