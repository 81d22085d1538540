package sim_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// thriftyCaller returns a constant command in every other call, and keeps its first reply without a copy.
type thriftyCaller struct {
	counterWorkload
	calls           int
	constant, first []byte
	firstText       string
}

func (c *thriftyCaller) Caller(int, *sim.Choices) sim.Caller { return c }

func (c *thriftyCaller) Next(dst []byte) sim.Operation {
	c.calls++
	if c.calls%2 == 0 {
		return sim.Operation{Bytes: c.constant}
	}
	return sim.Operation{Bytes: append(dst, "xx"...)}
}

func (c *thriftyCaller) Done(reply []byte) bool {
	if c.first == nil {
		c.first = reply
		c.firstText = string(reply)
	}
	return true
}

func TestCallersMemoryIsLeftAlone(t *testing.T) {
	c := &thriftyCaller{constant: []byte("step")}
	c.machine = func() replica.StateMachine { return &counter{} }
	r := sim.Run(&sim.Options{Scenario: new(sim.Plain()), Workload: func() sim.Workload { return c }})
	if r.Failure != nil || r.Acknowledged < 10 {
		t.Fatalf("%d replies, and the failure %+v", r.Acknowledged, r.Failure)
	}
	if string(c.constant) != "step" || string(c.first) != c.firstText {
		t.Errorf("the command has become %q, and the reply %q has become %q", c.constant, c.firstText, c.first)
	}
}
