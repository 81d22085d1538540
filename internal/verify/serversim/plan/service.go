package plan

import (
	"math/rand/v2"
	"time"
)

// drawService decides which program runs, and whether it has TLS and tokens.
func drawService(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 17))
	p.Service, p.Secure = r.IntN(5) == 0, r.IntN(8) == 0
	for _, kind := range []Kind{Rotate, BadCredentials} {
		if p.Secure && !p.Dense && r.IntN(4) > 0 {
			p.Steps = append(p.Steps, Step{At: time.Duration(r.Int64N(int64(p.Duration / 2))).Truncate(time.Millisecond), Kind: kind,
				Target: pick(r, Leader, r.IntN(60)), For: time.Duration(50+r.IntN(2000)) * time.Millisecond, Variant: r.IntN(30)})
		}
	}
}
