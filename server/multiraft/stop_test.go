package multiraft

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// slowCounter takes 10 ms for a command.
type slowCounter struct{ *counter }

func (c slowCounter) Apply(index, now uint64, command, reply []byte) []byte {
	time.Sleep(10 * time.Millisecond)
	return c.counter.Apply(index, now, command, reply)
}

func TestGracefulStopOfALeaderLeavesNoWriteUnknown(t *testing.T) {
	for name, stop := range map[string]func(n *node, group string) error{
		"the host":  func(n *node, _ string) error { return n.Shutdown(n.w.ctx()) },
		"the group": func(n *node, group string) error { return n.Stop(n.w.ctx(), group) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(w *world) {
				w.configure = func(_ *node, _ string, c *server.Config) error {
					c.Machine = slowCounter{c.Machine.(*counter)}
					return nil
				}
				n, group := w.nodes[0], w.create(1, 0, 1, 2)[0]
				w.lead(n, group)

				leader, ctx := w.replica(n, group), w.ctx()
				var load sync.WaitGroup
				var unknown atomic.Int64
				for range 100 {
					load.Go(func() {
						var err error
						for err == nil {
							_, err = leader.Submit(ctx, []byte{1})
						}
						if errors.Is(err, server.ErrUnknown) {
							unknown.Add(1)
						}
					})
				}
				time.Sleep(2 * time.Second)
				w.must(stop(n, group))
				load.Wait()
				if unknown.Load() > 0 {
					w.Errorf("%d writes end as unknown", unknown.Load())
				}
			})
		})
	}
}

func TestReplicasServeWhileTheirHostWaitsForAnotherGroup(t *testing.T) {
	simulate(t, 5, func(w *world) {
		w.introduce()
		n, stuck, healthy := w.nodes[0], w.create(1, 0, 3, 4)[0], w.create(2, 1, 0, 2)
		w.lead(n, stuck)
		w.lead(n, healthy[0])
		w.lead(w.nodes[1], healthy[1])
		w.nodes[3].crash()
		w.nodes[4].crash()

		stopped := make(chan error, 1)
		go func() { stopped <- n.Shutdown(w.ctx()) }()
		time.Sleep(100 * time.Millisecond)
		for _, group := range healthy {
			w.add(n, group)
		}
		w.must(<-stopped)
	})
}
