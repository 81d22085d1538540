package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// stepsMax keeps mutations of mutations from growing without end.
const stepsMax = 30

// Mutate returns a plan that resembles a drawn one. It keeps the procedures, and the settings that those need.
func (p *Plan) Mutate(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 1))
	q := *p
	q.Seed = seed
	q.Family = "mutations"
	q.Steps = slices.Clone(p.Steps)
	if len(q.Steps) == 0 || r.IntN(4) == 0 {
		q.drawLimits(r)
		return &q
	}

	i := r.IntN(len(q.Steps))
	chosen, row := q.Steps[i], RowOf(q.Steps[i].Kind)
	switch {
	case len(q.Steps) >= stepsMax || r.IntN(3) == 0:
		q.Steps[i].Form = row.DrawForm(r)
	case row.Causes != nil && r.IntN(2) == 0:
		q.Steps = append(q.Steps, q.drawAimed(r, chosen, pick(r, row.Causes...)))
	default:
		added := q.drawStep(r, q.drawRows(r, 1, Fault)[0], q.Duration, time.Second)
		q.overlap(r, &added, chosen)
		q.Steps = append(q.Steps, added)
	}
	q.sortSteps()
	return &q
}
