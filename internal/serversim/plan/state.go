package plan

import "math/rand/v2"

// drawState decides where a plan's state is kept, and what happens to it.
func drawState(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 5))
	p.Durable = r.IntN(3) == 0
}
