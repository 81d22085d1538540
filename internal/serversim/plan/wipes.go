package plan

import (
	"math/rand/v2"
	"time"
)

// wipeSteps has the steps of a plan with wipes. The others keep founders from meeting, or from asking each other after a wipe.
var wipeSteps = []shortStep{
	{WipeFounder, "", 5},
	{Crash, "", 4},
	{PowerLoss, "at-once", 1},
	{Isolate, "both-ways", 2},
	{CutLink, "", 3},
}

// longSilence outlasts the two seconds for which an empty founder tries the others, and the election that may follow.
const longSilence = 2500 * ms

// NewWipes returns the plan of a short run in which founders lose their disks, during the founding or after it.
func NewWipes(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 6))
	p := drawShortSettings(r, seed, ServerProtocol)
	p.Family = "wipes"
	p.Replicas = pick(r, 3, 3, 3, 5)
	p.SnapshotBytes = pick[uint64](r, 256, 4<<20)

	// A step at time zero strikes a founder before its first start.
	at := pick(r, 0, 0, below(r, 4*ShortElection), 6*ShortElection)
	add := func(k shortStep) {
		lasts := LogScale(r.Float64(), ShortElection/4, 8*ShortElection).Truncate(ms)
		if k.kind != WipeFounder && r.IntN(2) == 0 {
			lasts += longSilence
		}
		p.Steps = append(p.Steps, Step{At: at, Kind: k.kind, Form: k.form, Target: pick(r, Leader, r.IntN(60), r.IntN(60)), For: lasts})
		p.Duration = max(p.Duration, at+lasts)
		at += pick(r, 0, LogScale(r.Float64(), ms, time.Second), LogScale(r.Float64(), ShortElection, longSilence))
	}
	for range 2 + r.IntN(6) {
		add(weighted(r, wipeSteps, func(s shortStep) int { return s.weight }))
	}
	if !p.Has(WipeFounder) {
		add(wipeSteps[0])
	}
	return p
}
