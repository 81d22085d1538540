package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// NewSessions returns a plan with Sessions.
func NewSessions(seed uint64) *Plan {
	p := family{name: "sessions", draw: drawSessions}.plan(seed, seed)
	p.Sessions = true
	p.Durable = false
	p.Secure = false
	return p
}

// drawSessions adds the steps that move or end sessions to some faults and procedures of any kind.
func drawSessions(r *rand.Rand, p *Plan, d *dealer) {
	p.Duration = 3 * time.Second
	p.Pause = millis(r, 30, 90)
	p.Large = false
	p.Options.SnapshotInterval = pick(r, 0, 300*ms, 900*ms)

	rows := slices.Concat(d.rows(2, Fault), d.rows(1, Procedure))
	for _, among := range [][]Kind{{Crash, PowerLoss, Restart, Elections}, {CatchUp, Join, Remove, WrongFlags}} {
		rows = append(rows, RowOf(pick(r, among...)))
	}
	if r.IntN(2) == 0 {
		rows = append(rows, RowOf(pick(r, Restore, Restore, Recover, RecoverSeveral)))
	}
	p.addSteps(r, rows, 2500*ms, 2*time.Second)
}
