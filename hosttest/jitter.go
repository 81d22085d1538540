package hosttest

import "github.com/seaworthy-raft/seaworthy/core"

// jitterRepeatsMax is how often in a row a random uint32 may equal its predecessor. Chance exceeds it once in 2^64 tries.
const jitterRepeatsMax = 1

// jitter follows the random numbers that the core asks for.
type jitter struct {
	wanted  bool
	last    uint32
	repeats int
	// ignored counts the tick inputs that have not brought the wanted number. A host may prepare a tick before it has
	// seen the request, so only more than patience of them are a mistake.
	ignored, patience uint32
}

func (p *Process) checkJitter(in *core.Input) {
	j := &p.jitter
	if in.Kind != core.InputTick || !j.wanted {
		return
	}

	if !in.JitterSet {
		j.ignored++
		if j.ignored > j.patience {
			p.fail(freshTimeouts, "%d ticks in a row have ignored WantJitter", j.ignored)
		}
		return
	}

	j.repeats++
	if in.Jitter != j.last {
		j.repeats = 0
	}
	if j.repeats > jitterRepeatsMax {
		p.fail(freshTimeouts, "the jitter is %d for %d election timeouts in a row", in.Jitter, j.repeats+1)
	}
	j.last = in.Jitter
	j.wanted = false
	j.ignored = 0
}
