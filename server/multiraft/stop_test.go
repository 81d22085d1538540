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

func TestGracefulStopWaitsForForwardedWrites(t *testing.T) {
	shutdown := func(n *node, _ []string) error { return n.Shutdown(n.w.ctx()) }
	for name, stop := range map[string]func(n *node, groups []string) error{
		"the host": shutdown,
		"the host, while another group has no quorum": func(n *node, groups []string) error {
			stuck := n.w.create(1, 3, 0, 4)[0]
			n.w.lead(n, stuck)
			n.w.nodes[3].crash()
			n.w.nodes[4].crash()
			n.w.must(n.w.replica(n, stuck).ProposeAsync([]byte{1}, func(server.Result, error) {}))
			return shutdown(n, groups)
		},
		"each group": func(n *node, groups []string) error {
			return errors.Join(n.Stop(n.w.ctx(), groups[0]), n.Stop(n.w.ctx(), groups[1]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 5, func(w *world) {
				w.configure = func(_ *node, _ string, c *server.Config) error {
					c.Machine = slowCounter{c.Machine.(*counter)}
					return nil
				}
				w.introduce()
				n, groups := w.nodes[0], w.create(2, 0, 1, 2)
				w.lead(n, groups[0])
				w.lead(w.nodes[1], groups[1])

				var load sync.WaitGroup
				for i := range 16 {
					s, ctx := w.replica(n, groups[i%2]), w.ctx()
					load.Go(func() {
						var err error
						for err == nil {
							_, err = s.Submit(ctx, []byte{1})
						}
						if !errors.Is(err, server.ErrClosed) {
							w.Errorf("a write to %s ends with %v, want ErrClosed", groups[i%2], err)
						}
					})
				}
				time.Sleep(500 * time.Millisecond)
				w.must(stop(n, groups))
				load.Wait()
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
