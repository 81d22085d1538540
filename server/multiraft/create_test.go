package multiraft

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
)

func TestWipedFoundersDoNotFoundAgain(t *testing.T) {
	for _, rolledBack := range []bool{false, true} {
		t.Run(fmt.Sprint("a majority, while the third is down, rolledBack=", rolledBack), func(t *testing.T) {
			simulate(t, 3, func(w *world) {
				a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
				lose := []func(){a.wipe, b.wipe}
				if rolledBack {
					w.introduce()
					lose = []func(){a.image(a), b.image(b)}
				}
				name := w.create(1, 0, 1, 2)[0]
				w.counts(c, name, 1)
				for _, n := range w.nodes {
					n.stop()
				}
				for i, n := range w.nodes[:2] {
					lose[i]()
					n.start()
				}

				err := a.Create(w.within(10*time.Second), name, w.addresses(0, 1, 2)...)
				w.mentions(err, "have not heard from host2:1")
				c.start()
				w.must(a.Create(w.ctx(), name, w.addresses(0, 1, 2)...))
				w.reports(a, name, problemLost)
				w.empty(a, b)
			})
		})
	}

	t.Run("all, after the group has moved", func(t *testing.T) {
		simulate(t, 2, func(w *world) {
			a, b := w.nodes[0], w.nodes[1]
			name := w.create(1, 0)[0]
			w.must(a.Drain(w.ctx(), a.address, b.address))
			a.stop()
			a.wipe()
			time.Sleep(time.Minute)

			a.start()
			w.must(a.Create(w.ctx(), name, a.address))
			w.empty(a)
		})
	})
}

func TestOtherFoundersAreRefused(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.introduce()
		var successes atomic.Int32
		tasks.Each(w.nodes, 3, func(n *node) {
			if err := n.Create(w.ctx(), "g", n.address); err == nil {
				successes.Add(1)
			} else if !errors.Is(err, ErrExists) {
				w.Error(err)
			}
		})
		if successes.Load() != 1 {
			w.Errorf("%d calls have founded the group", successes.Load())
		}
	})
}

func TestMinorityFoundsNothing(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		w.create(1, 0, 1, 2)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.mentions(a.Create(w.within(5*time.Second), "g", a.address), "2 of 3 hosts do not answer")
	})
}

func TestForbidFounding(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, late := w.nodes[0], w.nodes[2]
		w.introduce()
		late.stop()
		name := w.create(1, 0, 1, 2)[0]
		w.configure = func(_ *node, _ string, c *server.Config) error {
			c.ForbidFounding = true
			return nil
		}

		late.start()
		w.must(late.Create(w.ctx(), name, w.addresses(0, 1, 2)...))
		w.counts(late, name, 1)
		w.refused(a.Create(w.ctx(), "new", w.addresses(0, 1, 2)...), ErrInvalid)
		if a.hasData("new") {
			w.Error("the group was founded")
		}
	})
}

func TestLateFounderNeedsNoLeader(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		simulate(t, 3, func(w *world) {
			late := w.nodes[2]
			w.introduce()
			late.stop()
			name := w.create(1, 0, 1, 2)[0]
			w.nodes[0].crash()
			time.Sleep(10 * time.Second)
			if wiped {
				late.wipe()
			}

			late.start()
			if wiped { // for all that the others know, it has voted
				time.Sleep(10 * time.Second)
				w.empty(late)
			} else {
				w.counts(late, name, 1)
			}
		})
	}
}

// A founder refuses the check of a call that another one has overtaken, and only a second survey shows whose group it has.
func TestOvertakenCreateIsNotRefusedWhenItsTimeRunsOut(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, founder := w.nodes[0], w.nodes[1], w.nodes[2]
		w.create(1, 2)
		w.introduce()

		const step = time.Millisecond
		for delay := time.Duration(0); delay < 24*step; delay += 2 * step {
			for timeout := 4 * step; timeout < 12*step; timeout += step {
				name := fmt.Sprintf("g-%d-%d", delay/step, timeout/step)
				first := make(chan error, 1)
				go func() { first <- a.Create(w.ctx(), name, founder.address) }()
				time.Sleep(delay)
				if err := b.Create(w.within(timeout), name, founder.address); errors.Is(err, ErrExists) {
					t.Errorf("a call that begins %v later, with %v of time: %v", delay, timeout, err)
				}
				w.must(<-first)
			}
		}
	})
}
