package sim_test

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// keeper answers from a slice of its own, which the next answer writes over.
type keeper struct {
	counter
	buffer []byte
}

func (k *keeper) Apply(index, time uint64, command, _ []byte) []byte {
	k.buffer = k.counter.Apply(index, time, command, k.buffer[:0])
	return k.buffer
}

// copier appends to a copy of its own, which the next one writes over.
type copier struct{ keeper }

func (c *copier) Apply(index, time uint64, command, reply []byte) []byte {
	c.buffer = c.counter.Apply(index, time, command, append(c.buffer[:0], reply...))
	return c.buffer
}

// overwriter resets the buffer before it appends.
type overwriter struct{ counter }

func (o *overwriter) Apply(index, time uint64, command, reply []byte) []byte {
	return o.counter.Apply(index, time, command, reply[:0])
}

// asker answers a query in a new slice.
type asker struct{ counter }

func (a *asker) Query(query, _ []byte) []byte { return a.counter.Query(query, nil) }

// The simulator accepts a reply in any memory, as a real host does.
func TestAnyReplyIsAccepted(t *testing.T) {
	for _, machine := range []func() replica.StateMachine{
		func() replica.StateMachine { return &keeper{} },
		func() replica.StateMachine { return &copier{} },
		func() replica.StateMachine { return &overwriter{} },
		func() replica.StateMachine { return &asker{} },
	} {
		for seed := range testsize.Pick[uint64](1, 10) {
			r := sim.Run(&sim.Options{Seed: seed + 1, Workload: func() sim.Workload { return counterWorkload{machine} }})
			if r.Failure != nil || r.Acknowledged == 0 {
				t.Errorf("%T, seed %d: %d replies, and the failure %+v", machine(), seed+1, r.Acknowledged, r.Failure)
			}
		}
	}
}

// reserver reserves more capacity for its reply than it uses, and counts the buffers that have had that capacity.
type reserver struct {
	counter
	fits *int
}

func (r *reserver) Apply(index, time uint64, command, reply []byte) []byte {
	const reserveBytes = 32 << 10
	if cap(reply) >= reserveBytes {
		*r.fits++
	}
	return r.counter.Apply(index, time, command, slices.Grow(reply, reserveBytes))
}

// Otherwise such a state machine would never write to the host's memory, and could retain its reply unnoticed.
func TestReplyBufferGrowsAsInARealHost(t *testing.T) {
	fits := 0
	machine := func() replica.StateMachine { return &reserver{fits: &fits} }
	r := sim.Run(&sim.Options{Seed: 1, Workload: func() sim.Workload { return counterWorkload{machine} }})
	if r.Failure != nil || fits == 0 {
		t.Errorf("%d buffers have had the capacity; the failure is %+v", fits, r.Failure)
	}
}
