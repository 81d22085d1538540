package plan

import (
	"slices"
	"time"
)

// Safety, recovery, and the causes of halts and damaged data are checked in every plan. Any other check runs only in the
// plans in which it always holds. The methods in this file select those plans.

// MayInject reports whether a run can meet a kind of fault. The step CatchUp draws one as it runs.
func (p *Plan) MayInject(k Kind) bool { return p.Has(k) || (RowOf(k).Aimable && p.Has(CatchUp)) }

// Pauses reports whether a run can stop a process or one of its goroutines, which then misses its own deadlines.
func (p *Plan) Pauses() bool {
	stopsAll := func(s Step) bool { return s.Kind == Overload && Is(s, "processes") }
	return p.MayInject(Freeze) || p.MayInject(Lag) || slices.ContainsFunc(p.Steps, stopsAll)
}

// briefFaultMax is the longest failure of a disk whose backoff fits into the bound of Availability.
const briefFaultMax = 4 * time.Second

// BoundsAvailability reports whether a healthy majority must serve within a fixed time. With tight limits, a member applies
// its backlog hardly faster than clients write. After disk errors, it backs off for as long as those have lasted.
func (p *Plan) BoundsAvailability() bool {
	failsForLong := func(s Step) bool {
		return s.For > briefFaultMax && slices.Contains([]Kind{DiskFull, DiskError, FlakyDisks, FlakyStart, Descriptors}, s.Kind)
	}
	return !p.Tight && !slices.ContainsFunc(p.Steps, failsForLong)
}

// EndsInCalm reports whether a run waits until no replica shows the effects of a fault, and until all have returned from the last
// power loss. That takes many election timeouts, and would cost a short run more than all its steps.
func (p *Plan) EndsInCalm() bool { return p.Short == "" }

// quietSyncMax is the slowest sync with which the clients cannot saturate a disk.
const quietSyncMax = 2 * ms

// Quiet reports whether nothing in the plan is a reason for a warning, an election or a lost connection. Hosts move their
// leaders by themselves, and the service makes some of its snapshots fail.
func (p *Plan) Quiet() bool {
	o := &p.Options
	strained := p.Tight || p.Large || p.SyncTime > quietSyncMax || o.Volume != "" || o.OwnStorage || o.ExcessDrift
	return p.Groups == 0 && !p.Service && !strained && !slices.ContainsFunc(p.Steps, disturbs)
}

// quieten removes the steps and the drawn settings that keep a plan from being [Plan.Quiet].
func (p *Plan) quieten() {
	p.Steps = slices.DeleteFunc(p.Steps, disturbs)
	p.Tight = false
	p.Large = false
	p.SyncTime = min(p.SyncTime, quietSyncMax)
	p.Options.Volume = ""
	p.Options.ExcessDrift = false
}

func disturbs(s Step) bool { return !RowOf(s.Kind).Harmless }
