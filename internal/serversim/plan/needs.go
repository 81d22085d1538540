package plan

import (
	"math/rand/v2"
	"slices"
)

// The functions in this file are values of Row.Needs.

func needTLS(_ *rand.Rand, p *Plan) { p.Secure = true }

func needDurable(_ *rand.Rand, p *Plan) { p.Durable = true }

func preferDurable(r *rand.Rand, p *Plan) { p.Durable = p.Durable || r.IntN(2) == 0 }

func needQuota(_ *rand.Rand, p *Plan) {
	p.QuotaBytes = 128 << 10
	p.Large = false
}

// needRareSnapshots leaves, in most plans, only the log's memory as a reason for a snapshot.
func needRareSnapshots(r *rand.Rand, p *Plan) {
	preferDurable(r, p)
	if r.IntN(6) > 0 {
		p.SnapshotBytes = 4 << 20
		p.Options.SnapshotInterval = 0
		p.Options.RetainSnapshots = 0
	}
}

// needOldVersion starts the cluster with an old build, and drops what that build cannot do.
func needOldVersion(r *rand.Rand, p *Plan) {
	if p.Groups > 0 { // their state machine has one old build
		return
	}

	p.OldVersion = 1 + r.Uint32N(oldVersionMax)
	able := p.OldVersion
	if p.Service {
		p.OldVersion = max(p.OldVersion-1, 1)
		able = historyVersion
	}

	p.QuotaBytes = 0
	p.Steps = slices.DeleteFunc(p.Steps, func(s Step) bool { return RowOf(s.Kind).Version > able })
}

// needVolumes gives the state a disk if a step makes that fail.
func needVolumes(_ *rand.Rand, p *Plan) {
	p.Durable = p.Durable || slices.ContainsFunc(p.Steps, func(s Step) bool {
		return RowOf(s.Kind).choiceOf("state") >= 0 && Is(s, "state")
	})
}
