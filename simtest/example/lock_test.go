// Package example tests a custom state machine in a hundred simulated clusters, and in a real one. Copy this file to
// start.
package example

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// lock is the state machine. One client at a time holds the lock, with a fencing token that is higher than all earlier
// ones. The guarded resource can then reject a client whose lock has since been taken by another.
type lock struct {
	Token int    // the latest
	Owner string // empty if the lock is free
}

// Apply runs "take CLIENT" or "free CLIENT", and replies as Query does.
func (l *lock) Apply(_, _ uint64, command, reply []byte) []byte {
	switch verb, client, _ := strings.Cut(string(command), " "); {
	case verb == "take" && l.Owner == "":
		l.Token, l.Owner = l.Token+1, client
	case verb == "free" && l.Owner == client:
		l.Owner = ""
	}
	return l.Query(nil, reply)
}

func (l *lock) Query(_, reply []byte) []byte { return fmt.Appendf(reply, "%d %q", l.Token, l.Owner) }
func (l *lock) Snapshot() io.WriterTo        { return strings.NewReader(string(l.Query(nil, nil))) }

func (l *lock) Restore(r io.Reader) error {
	_, err := fmt.Fscanf(r, "%d %q", &l.Token, &l.Owner)
	return err
}

func (l *lock) Digest() uint64 {
	var sum replica.Checksum
	fmt.Fprint(&sum, l.Token, l.Owner)
	return sum.Sum64()
}

// model is the specification that replies are checked against.
type model struct{}

func (model) Init() any { return lock{} }

func (model) Step(state any, input, output []byte) (any, bool, error) {
	now := state.(lock)
	if client, ok := strings.CutPrefix(string(input), "take "); ok && now.Owner == "" {
		now = lock{now.Token + 1, client}
	} else if string(input) == "free "+now.Owner {
		now.Owner = ""
	}
	return now, output == nil || string(output) == fmt.Sprintf("%d %q", now.Token, now.Owner), nil
}

// next appends a client's next request to dst. Simulated and real clients both use it.
func next(dst []byte, client int, choose func(int) int) sim.Operation {
	verb := []string{"take", "free", "see"}[choose(3)]
	return sim.Operation{Bytes: fmt.Appendf(dst, "%s c%d", verb, client), Read: verb == "see"}
}

type workload struct{}

func (workload) Machine() replica.StateMachine { return &lock{} }
func (workload) Model() linearizability.Model  { return model{} }
func (workload) Caller(n int, c *sim.Choices) sim.Caller {
	return sim.CallerFunc(func(dst []byte) sim.Operation { return next(dst, n, c.Choose) })
}

func TestSimulated(t *testing.T) {
	simtest.Seeds(t, simtest.Config{Seeds: 100, Workload: func() sim.Workload { return workload{} }})
}

// This runs three replicas on real sockets and disks, and closes one of them halfway.
func TestReal(t *testing.T) {
	cluster := servertest.Start(t, &lock{}, &lock{}, &lock{})
	var history linearizability.History
	var clients sync.WaitGroup
	var answers atomic.Int32
	for n := range 4 {
		clients.Go(func() {
			for i := range 100 {
				if n == 0 && i == 50 {
					_ = cluster[0].Close()
				}
				o := next(nil, n, rand.IntN)
				id := history.Call(n, 0, o.Bytes)
				if reply, err := cluster.Do(t.Context(), o.Bytes, o.Read); err == nil { // after any other error, the outcome is unknown
					history.Return(id, 0, reply)
					answers.Add(1)
				}
			}
		})
	}
	clients.Wait()
	if n := answers.Load(); n < 300 { // A history without answers is always linearizable.
		t.Errorf("only %d of 400 calls were answered", n)
	}
	r, err := linearizability.NewChecker(model{}).Whole(&history, linearizability.WholeStepsMax)
	if err != nil || r.Verdict != linearizability.Ok {
		t.Error(r, err)
	}
}
