package plan

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const ms = time.Millisecond

// A family is a shape of long plan.
type family struct {
	name string
	// share is the family's percentage of the CPU time of long runs, and cost the measured mean of one. Only the ratios
	// of the costs matter.
	share   int
	cost    time.Duration
	service bool
	draw    func(*rand.Rand, *Plan, *dealer)
}

// families divides the CPU time, not the seeds, so that expensive plans cannot crowd out cheap ones.
var families = []family{
	{name: "store-procedures", share: 40, cost: 1000 * ms, draw: drawProcedures},
	{name: "store-outages", share: 6, cost: 600 * ms, draw: drawOutages},
	{name: "service-procedures", share: 14, cost: 850 * ms, service: true, draw: drawProcedures},
	{name: "service-dense", share: 6, cost: 450 * ms, service: true, draw: drawDense},
	{name: "service-outages", share: 2, cost: 700 * ms, service: true, draw: drawOutages},
	{name: "groups", share: 32, cost: 1250 * ms, draw: drawGroups},
}

// Draw returns the plan of a long run.
func Draw(seed uint64) *Plan {
	f, turn := deal("families", seed, families, func(f family) int { return int(time.Duration(f.share) * time.Second / f.cost) })
	return f.plan(seed, turn)
}

// New is like Draw, but returns a dense plan instead of one with Groups. It is for callers with workloads of their own.
func New(seed uint64) *Plan {
	if p := Draw(seed); p.Groups == 0 {
		return p
	}
	return drawAs("service-dense", seed)
}

// NewGroups is like Draw, but always returns a plan with Groups.
func NewGroups(seed uint64) *Plan { return drawAs("groups", seed) }

// drawAs returns the plan of Draw if that belongs to a family, and otherwise one that does.
func drawAs(name string, seed uint64) *Plan {
	if p := Draw(seed); p.Family == name {
		return p
	}
	f := families[slices.IndexFunc(families, func(f family) bool { return f.name == name })]
	return f.plan(seed, seed+1<<32) // Draw has not dealt these cards to nearby seeds
}

// plan draws a plan of the family. turn counts its earlier ones.
func (f family) plan(seed, turn uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := drawSettings(r)
	p.Seed = seed
	p.Family = f.name
	p.Service = f.service
	d := &dealer{plan: p, turn: turn, forms: map[Kind]string{}}
	f.draw(r, p, d)
	d.assignForms()
	if r.IntN(20) == 0 { // faults would excuse the repairs with which the product hides its own mistakes
		p.quieten()
	}

	for _, row := range Table {
		if row.Needs != nil && p.Has(row.Kind) {
			row.Needs(r, p)
		}
	}
	drawSequels(r, p)
	drawAims(r, p)
	if p.Large { // large values are expensive to simulate
		p.Pause = max(p.Pause, 240*ms)
	}
	p.sortSteps()
	p.drawLimits(r)
	p.DropsErrors = r.IntN(2) == 0
	p.drawStorage(r)
	p.drawTiming(r)
	p.Options.Unlisted = r.IntN(8) == 0 && p.Groups == 0 && p.Replicas > 1
	return p
}

// drawTiming changes the unit of time or the timeouts in some plans.
func (p *Plan) drawTiming(r *rand.Rand) {
	if p.Groups > 0 || p.Options.ExcessDrift { // the latter relies on how the default ticks round a lease
		return
	}
	switch r.IntN(6) {
	case 0, 1: // the default election timeout, with half as many ticks
		p.Options.setTiming(20*ms, 15, 3)
	case 2:
		p.Options.setTiming(0, 40, 8)
	}
}

func (o *Options) setTiming(tick time.Duration, electionTicks, heartbeatTicks uint32) {
	o.Tick = tick
	o.ElectionTicks = electionTicks
	o.HeartbeatTicks = heartbeatTicks
}

func (p *Plan) sortSteps() {
	slices.SortStableFunc(p.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

// drawSettings draws the settings that a family has unless it changes them.
func drawSettings(r *rand.Rand) *Plan {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	p := &Plan{
		Format:        Format,
		Replicas:      3,
		Latency:       pick(r, ms/10, ms, 5*ms),
		SyncTime:      pick(r, ms/5, 2*ms, 10*ms),
		SnapshotBytes: pick[uint64](r, 16<<10, 256<<10, 4<<20),
		Tight:         oneIn(3),
		Large:         oneIn(8),
		Durable:       oneIn(3),
		Secure:        oneIn(14),
		NoSockets:     oneIn(4),
		Options:       Options{SnapshotDir: oneIn(3), Record: oneIn(12), NoLeases: oneIn(16), ExcessDrift: oneIn(8)},
	}
	if oneIn(4) {
		p.Replicas = pick(r, 1, 5)
	}
	if oneIn(8) {
		p.Options.SnapshotInterval = 900 * ms
	}
	if oneIn(3) {
		p.Options.LogMemoryPercent = 100
	}
	if oneIn(10) {
		p.Options.RetainSnapshots = 2
	}
	if oneIn(4) {
		p.Options.Volume = pick(r, "/", "/log")
	}
	return p
}

// drawProcedures lets an operator work among faults.
func drawProcedures(r *rand.Rand, p *Plan, d *dealer) {
	p.Duration = 4 * time.Second
	p.Pause = millis(r, 120, 300)

	// Most of the cost of a run lies in its beginning and its end, so a plan has many procedures.
	rows := slices.Concat(d.rows(3, Fault), d.rows(3, Procedure))
	rows = slices.Concat(repeat(r, rows, r.IntN(4)), d.rows(3, LongProcedure))
	p.addSteps(r, rows, 3500*ms, 3*time.Second)
}

// drawDense draws many brief steps, which meet many requests in flight.
func drawDense(r *rand.Rand, p *Plan, d *dealer) {
	p.Dense = true
	p.Duration = 2500 * ms
	p.Pause = millis(r, 60, 140)
	p.Replicas = max(p.Replicas, 3)
	p.Tight = r.IntN(2) == 0

	rows := d.rows(7, Fault, Procedure, LongProcedure)
	p.addSteps(r, repeat(r, rows, 5+r.IntN(10)), 2*time.Second, time.Second)
}

// drawOutages draws a few faults that outlast the product's timeouts, while a majority is healthy.
func drawOutages(r *rand.Rand, p *Plan, d *dealer) {
	p.Duration = 12 * time.Second
	p.Pause = 450 * ms

	p.addSteps(r, p.drawRows(r, r.IntN(2), Procedure), 6*time.Second, 3*time.Second)
	for _, row := range d.rows(2, Fault) {
		s := p.drawStep(r, row, 3*time.Second, time.Second)
		s.For = min(millis(r, 1000, 30_000), 12*time.Second)
		p.Steps = append(p.Steps, s)
	}
}

// drawGroups draws a plan in which each machine hosts several groups.
func drawGroups(r *rand.Rand, p *Plan, d *dealer) {
	p.Groups = 2 + r.IntN(4)
	p.Duration = 4 * time.Second
	p.Pause = millis(r, 50, 120)
	p.Replicas = min(p.Replicas, 3)
	p.SnapshotBytes = pick[uint64](r, 16<<10, 32<<10, 256<<10)
	p.Large = false
	p.Options = Options{}

	longest := 3 * time.Second
	if r.IntN(8) == 0 {
		longest = 30 * time.Second
	}
	rows := repeat(r, d.rows(3, Fault), r.IntN(4))
	procedures := repeat(r, d.rows(3, Procedure, LongProcedure), r.IntN(2))
	if r.IntN(4) == 0 { // beside other procedures, a group may lose its quorum, and so need not elect a leader
		procedures = []*Row{RowOf(Reschedule)}
	}
	p.addSteps(r, append(rows, procedures...), 3*time.Second, longest)
}

// weight returns how often a plan like p has a kind of step.
func (p *Plan) weight(row *Row) int {
	switch {
	case p.Groups > 0:
		return row.GroupWeight
	case p.Service && row.StoreOnly:
		return 0
	case p.Dense:
		return row.DenseWeight
	}
	return row.Weight
}

// drawRows draws different rows of the given classes.
func (p *Plan) drawRows(r *rand.Rand, count int, classes ...Class) (rows []*Row) {
	for range count {
		rows = append(rows, weighted(r, Table, func(row *Row) int {
			if !slices.Contains(classes, row.Class) || slices.Contains(rows, row) {
				return 0
			}
			return p.weight(row)
		}))
	}
	return rows
}

// repeat appends up to count repetitions to rows.
func repeat(r *rand.Rand, rows []*Row, count int) []*Row {
	different := rows
	for range count {
		if row := pick(r, different...); row.Class != LongProcedure {
			rows = append(rows, row)
		}
	}
	return rows
}

// addSteps adds a step for each row. Half of them are timed to meet the previous one.
func (p *Plan) addSteps(r *rand.Rand, rows []*Row, window, longest time.Duration) {
	for _, i := range r.Perm(len(rows)) {
		s := p.drawStep(r, rows[i], window, longest)
		if rows[i].Throughout {
			s.At = 0
			s.For = p.Duration
		} else if rows[i].Late {
			s.At = window
		} else if len(p.Steps) > 0 && r.IntN(2) == 0 {
			p.overlap(r, &s, p.Steps[len(p.Steps)-1])
		}
		p.Steps = append(p.Steps, s)
	}
}

// drawStep draws a step that begins within window, and lasts up to longest.
func (p *Plan) drawStep(r *rand.Rand, row *Row, window, longest time.Duration) Step {
	s := Step{
		At:     below(r, window).Truncate(ms),
		Kind:   row.Kind,
		Form:   row.DrawForm(r),
		Target: pick(r, Leader, r.IntN(60)),
		For:    20*ms + below(r, pick(r, longest/3, longest)).Truncate(ms),
	}
	if row.Class != Fault { // procedures wait for each other, within a bound
		s.For = min(s.For, 3*time.Second)
	}
	if row.Target == Group {
		s.Target = r.IntN(60)
	}
	return s
}

// overlap moves s into the first requests of another step, or into the backlog that has built up towards its end.
func (p *Plan) overlap(r *rand.Rand, s *Step, other Step) {
	if RowOf(other.Kind).Class == Fault && r.IntN(4) > 0 {
		s.At = other.At + (other.For/2 + below(r, other.For/2)).Truncate(ms)
	} else {
		s.At = other.At + below(r, pick[time.Duration](r, 3, 20)*(p.Latency+p.SyncTime))
	}
	if r.IntN(4) > 0 {
		s.Target = other.Target
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func weighted[T any](r *rand.Rand, from []T, weight func(T) int) T {
	total := 0
	for _, element := range from {
		total += weight(element)
	}

	left := r.IntN(total)
	for _, element := range from {
		if left < weight(element) {
			return element
		}
		left -= weight(element)
	}
	panic("unreachable")
}

func below(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

func millis(r *rand.Rand, low, high int) time.Duration {
	return time.Duration(low+r.IntN(high-low+1)) * ms
}
