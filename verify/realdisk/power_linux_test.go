package realdisk

import (
	"errors"
	"fmt"
	"math"
	"syscall"
	"testing"
)

// The power fails again and again under the same directories, from their first start on. After each loss, every replica
// must start and have every acknowledged write.
func TestPowerLoss(t *testing.T) {
	forEachSeed(t, func(r *run) {
		for loss := range faultsPerSeed() {
			r.losePower(fmt.Sprint("after ", loss, " power losses"))
		}

		c := r.boot()
		r.must(c, "in the end", r.history.verifyAll(c, never))
		r.must(c, "in the end", r.history.write(c[0], 1, never))
	})
}

// losePower starts the replicas, and has the power fail during their recovery or under load.
func (r *run) losePower(when string) {
	// A recovery takes up to some hundred requests, and so does the load.
	faults := Faults{PowerFor: int(math.Exp(r.random.Float64() * math.Log(600))), Seed: r.random.Uint64()}
	early := r.random.IntN(2) == 0
	warmUp := r.random.IntN(40)
	isOff := func() bool { return r.disk.report().Off }

	r.disk.mount()
	if early {
		r.disk.set(faults)
	}
	c := r.start(r.T, r.disk)
	moment := "during a start"
	err := r.history.verifyAll(c, isOff)
	if err == nil && !early {
		err = r.history.write(c[0], warmUp, never)
		r.must(c, when, err)
		r.disk.set(faults)
	}
	if err == nil {
		moment = "under load"
		err = r.history.write(c[0], 40, isOff)
	}
	if errors.Is(err, errLost) || !isOff() {
		r.must(c, when, err)
	}

	r.disk.powerOff()
	r.counts["power losses"]++
	r.counts["power losses "+moment]++
	if r.disk.report().Dropped > 0 {
		r.counts["power losses that dropped sectors"]++
	}
	r.halt(c, syscall.SIGKILL)
	r.disk.set(Faults{})
}
