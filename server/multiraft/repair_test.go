package multiraft

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
)

func TestRolledBackHostIsReportedAndRebuilt(t *testing.T) {
	for _, atOnce := range []bool{false, true} {
		simulate(t, 3, func(w *world) {
			a, c := w.nodes[0], w.nodes[2]
			name := w.create(1, 0, 1, 2)[0]
			w.lead(a, name)
			rollBack := c.image(c)
			w.add(a, name)
			time.Sleep(time.Second)
			c.stop()
			rollBack()

			c.start()
			if !atOnce {
				w.reports(c, name, problemFailed)
			}
			w.must(a.Drain(w.ctx(), c.address, c.address))
			w.counts(c, name, 2)
		})
	}
}

func TestHostThatIsRolledBackPastARestartIsRebuilt(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.lead(a, name)
		rollBack := c.image(c)
		c.stop()
		c.start()
		w.counts(c, name, 1)
		c.stop()
		rollBack()

		c.start()
		w.reports(c, name, problemFailed)
		w.must(a.Drain(w.ctx(), c.address, c.address))
		w.counts(c, name, 1)
	})
}

func TestRebuildIsCanceledIfTheReplicaRecovers(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.lead(a, name)

		// This is the first step of a rebuild. The host restarts before the second.
		c.stop()
		_, err := w.replica(a, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{
			{Kind: confchange.Remove, ID: 3},
			{Kind: confchange.AddVoter, ID: 4, Address: c.address},
		}})
		w.must(err)
		c.start()

		w.must(a.Move(w.ctx(), name, c.address, c.address))
		w.placed(name, 0, 1, 2)
		w.counts(c, name, 1)
	})
}

func TestHungDiskIsReported(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.lead(a, name)
		end := sync.OnceFunc(c.disk.Begin(hardware.Stalled))
		defer end()
		w.add(a, name)
		w.reports(a, name, problemDegraded)
		end()
		w.reports(a, name, "")
	})
}

func TestDrainFindsEveryGroup(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, dead, target := w.nodes[0], w.nodes[1], w.nodes[4]
		w.create(1, 0)
		w.must(a.Create(w.ctx(), "far", w.addresses(1, 2, 3)...))
		w.must(a.Create(w.ctx(), "sole", dead.address))
		dead.stop()
		a.stop()
		a.start()

		w.mentions(a.Drain(w.within(20*time.Second), dead.address, target.address), "have not moved: sole;")
		w.placed("far", 2, 3, 4)
		w.reports(a, "sole", problemUnreachable)

		w.refused(a.Remove(w.within(5*time.Second), "sole"), context.DeadlineExceeded)
		w.must(a.Drain(w.ctx(), dead.address, target.address))
	})
}

func TestDrainingHostReceivesNothing(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(3, 0)[0]
		w.create(1, 1)
		w.create(1, 2)
		w.introduce()
		w.configure = func(*node, string, *server.Config) error {
			time.Sleep(3 * time.Second)
			return nil
		}

		drained := make(chan error, 2)
		for _, n := range []*node{b, c} {
			go func() { drained <- a.Drain(w.ctx(), n.address) }()
		}
		time.Sleep(time.Second)
		w.refused(a.Move(w.ctx(), name, a.address, b.address), ErrInvalid)
		w.refused(a.Create(w.ctx(), "new", b.address), ErrInvalid)
		w.must(errors.Join(<-drained, <-drained))
		w.empty(b, c)
		w.must(a.Move(w.ctx(), name, a.address, b.address))
	})
}

func TestDrainCancelsAMoveToADeadHost(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, c, d := w.nodes[0], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.configure = func(n *node, _ string, _ *server.Config) error {
			if n == d {
				return errors.New("not here")
			}
			return nil
		}
		w.refused(a.Move(w.ctx(), name, a.address, d.address), ErrInvalid)
		w.mentions(a.Drain(w.within(3*time.Second), c.address, w.nodes[4].address), "host3:1")

		d.stop()
		c.stop()
		w.must(a.Drain(w.ctx(), c.address, w.nodes[4].address))
		w.placed(name, 0, 1, 4)
	})
}

// unrestorable is a state machine that refuses every snapshot.
type unrestorable struct{ *counter }

func (unrestorable) Restore(io.Reader) error { return errors.New("unknown table") }

func TestFailingMoveBacksOff(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		var starts atomic.Int32
		w.configure = func(n *node, _ string, c *server.Config) error {
			c.Limits.TrailingBytes = 0
			if n == b {
				starts.Add(1)
				c.Machine = unrestorable{c.Machine.(*counter)}
			}
			return nil
		}
		name := w.create(1, 0)[0]
		w.backup(a, name)

		w.mentions(a.Move(w.ctx(), name, a.address, b.address), "unknown table")
		if n := starts.Load(); n < 2 || n > 8 {
			w.Errorf("%d replicas were started in a minute", n)
		}
	})
}

func TestBackupsStopNoOtherGroup(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		w.configure = func(_ *node, group string, c *server.Config) error {
			c.LogMemoryBytes = serverenv.LogBytesMin
			if group != "g0-00" {
				c.Machine.(*counter).saving = func() { time.Sleep(9 * time.Second) }
			}
			return nil
		}
		names := w.create(1+serverenv.SnapshotsMax, 0)
		var backups sync.WaitGroup
		defer backups.Wait()
		for _, name := range names[1:] {
			backups.Go(func() { w.backup(n, name) })
		}

		for range 20 {
			time.Sleep(100 * time.Millisecond)
			_, err := w.replica(n, names[0]).Submit(w.within(time.Second), make([]byte, 100<<10))
			w.must(err)
		}
	})
}

func TestAllHostsChangeTheirAddresses(t *testing.T) {
	simulate(t, 3, func(w *world) {
		names := slices.Concat(w.create(2, 0, 1, 2), w.create(1, 1, 2))
		old := w.addresses(0, 1, 2)
		for _, n := range w.nodes {
			n.stop()
		}
		for _, n := range w.nodes {
			n.address = "new" + n.address
			n.start()
		}

		for i := 1; i < 3; i++ {
			w.must(w.nodes[0].Locate(w.ctx(), old[i], w.nodes[i].address))
		}
		for _, name := range names {
			w.counts(w.nodes[2], name, 1)
		}
	})
}

func TestLocateOutlastsAFailedStart(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0, 1)[0]
		former := b.address
		for _, n := range w.nodes {
			n.stop()
			n.address = "new" + n.address
		}
		a.start()

		// b answers while it waits for a's former address, and loses power before it has announced its own.
		config := b.boot()
		config.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		var starting sync.WaitGroup
		starting.Go(func() {
			_, err := Start(config)
			if err == nil {
				w.Error("the host has started without power")
			}
		})
		w.must(a.Locate(w.within(greetTimeout/2), former, b.address))
		b.cutPower()
		starting.Wait()
		b.unmount()

		time.Sleep(5 * time.Second)
		b.start()
		w.counts(b, name, 1)
	})
}

func TestAllHostsChangeTheirAddressesTwice(t *testing.T) {
	simulate(t, 3, func(w *world) {
		name := w.create(1, 0, 1, 2)[0]
		var old []string
		for range 2 {
			old = w.addresses(0, 1, 2)
			for _, n := range w.nodes {
				n.stop()
			}
			for _, n := range w.nodes {
				n.address = "new" + n.address
				n.start()
			}
		}

		for i := 1; i < 3; i++ {
			w.must(w.nodes[0].Locate(w.ctx(), old[i], w.nodes[i].address))
		}
		w.counts(w.nodes[2], name, 1)
	})
}

func TestHostChangesItsAddressBeforeAReplicaHasStarted(t *testing.T) {
	simulate(t, 3, func(w *world) {
		c := w.nodes[2]
		w.configure = func(n *node, _ string, config *server.Config) error {
			if n == c && !strings.HasPrefix(n.address, "new") {
				config.Storage = func(core.Configuration) (replica.Storage, error) { return nil, errors.New("not yet") }
			}
			return nil
		}
		name := w.create(1, 0, 1, 2)[0]
		w.reports(c, name, problemFailed)

		c.stop()
		c.address = "new" + c.address
		c.start()
		w.counts(c, name, 1)
		time.Sleep(5 * time.Second)
		w.placed(name, 0, 1, 2)
	})
}

func TestRemovalOfAStuckGroup(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		name := w.create(1, 0)[0]
		gate := make(chan struct{})
		open := sync.OnceFunc(func() { close(gate) })
		defer open()
		n.machine(name).gate.Store(&gate)
		_, err := w.replica(n, name).Submit(w.within(time.Second), nil)
		w.refused(err, server.ErrUnknown)

		w.must(n.Remove(w.ctx(), name))
		w.reports(n, name, problemStalled)
		open()
		w.await("it is set aside", func() bool { return !n.hasData(name) && n.problem(name) == "" })
	})
}

func TestRescueFencesTheOtherSide(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(a, name, 1)
		heal := w.isolate(a)
		w.rescue(a, name)
		w.counts(b, name, 1)
		w.add(b, name)

		heal()
		w.await("the old side has stopped", func() bool { return len(b.Groups())+len(c.Groups()) == 0 })
		w.await("it raises an alarm", func() bool { return b.problem(name) == problemFenced || c.problem(name) == problemFenced })
		w.counts(a, name, 1)
	})
}

func TestReinstalledHostListensBeforeItActs(t *testing.T) {
	simulate(t, 3, func(w *world) {
		c := w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(c, name, 1)
		backup := w.backup(c, name)
		reinstall := func() {
			c.stop()
			c.wipe()
			time.Sleep(5 * time.Second)
			c.start()
		}

		reinstall()
		w.refused(c.Restore(w.ctx(), name, bytes.NewReader(backup), c.address), ErrExists)
		reinstall()
		w.must(c.Drain(w.ctx(), c.address, c.address))
		w.counts(c, name, 1)
	})
}

func TestRescueFencesMembersThatTheOtherSideHasAdded(t *testing.T) {
	for _, reused := range []bool{false, true} {
		simulate(t, 6, func(w *world) {
			a, b, d, e, f := w.nodes[0], w.nodes[1], w.nodes[3], w.nodes[4], w.nodes[5]
			name := w.create(1, 0, 1, 2)[0]
			w.counts(a, name, 1)
			w.introduce()
			heal := w.split(a, f)
			w.rescue(a, name)
			rescued := a
			if reused { // both sides then have a replica 4
				w.must(a.Move(w.ctx(), name, a.address, f.address))
				rescued = f
			}
			w.must(b.Move(w.ctx(), name, a.address, d.address))
			w.must(b.Move(w.ctx(), name, w.nodes[2].address, e.address))
			w.add(b, name)

			heal()
			for _, n := range []*node{b, d, e} {
				w.reports(n, name, problemFenced)
				w.empty(n)
			}
			w.counts(rescued, name, 1)
			w.must(rescued.Move(w.ctx(), name, rescued.address, e.address))
			w.counts(e, name, 1)
		})
	}
}

func TestDrainFindsAReplicaUnderAnEarlierAddress(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(c, name, 1)
		w.must(c.Stop(w.ctx(), name))
		for range 2 {
			c.stop()
			c.address = "new" + c.address
			c.start()
			time.Sleep(5 * time.Second)
		}
		c.stop()

		w.must(a.Drain(w.ctx(), c.address, w.nodes[3].address))
		w.placed(name, 0, 1, 3)
	})
}

func TestTwoVotersAtOneAddress(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, dead, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		names := w.create(2, 0, 1, 2)
		restartAt := func(address string) {
			a.stop()
			a.address = address
			a.start()
			for _, name := range names {
				w.await("the membership has the address", func() bool {
					members := w.status(c, name).Configuration
					return members.Member(1).Address == address
				})
			}
		}
		id := dead.Status(w.ctx()).ID
		dead.stop()
		restartAt(dead.address)

		for _, to := range []*node{dead, d} {
			w.mentions(c.Drain(w.within(5*time.Second), dead.address, to.address), "call DrainHost")
		}

		// The other two voters may still form a quorum.
		heal := w.isolate(c)
		w.mentions(a.Remove(w.within(exchange.RequestTimeout), names[1]), "may still have a quorum")
		heal()

		w.must(c.DrainHost(w.ctx(), id, d.address))
		a.relocate("host0:1 text0")
		w.placed(names[0], 0, 2, 3)
	})
}

func TestUncommittedMemberGetsNoReplica(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.lead(a, name)
		time.Sleep(time.Second)
		defer b.disk.Begin(hardware.Stalled)()
		defer c.disk.Begin(hardware.Stalled)()

		w.refused(a.Move(w.within(time.Second), name, c.address, d.address), context.DeadlineExceeded)
		w.empty(d)
	})
}

func TestDrainIgnoresAFormerAddress(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		w.create(1, 1)
		w.introduce()
		former := addrs.Peer(b.address)
		b.stop()
		b.address = "new" + b.address

		// The old address still leads to the host.
		config := b.boot()
		config.Listener = acceptBoth(config.Listener, b.socket.Listen(former))
		host, err := Start(config)
		w.must(err)
		b.Host = host
		time.Sleep(5 * time.Second)

		w.must(a.Drain(w.ctx(), a.address))
		w.placed(name, 1)
	})
}

// merged is a listener that also accepts the connections of a second one.
type merged struct {
	net.Listener
	second net.Listener
	conns  chan net.Conn
}

func acceptBoth(first, second net.Listener) net.Listener {
	m := merged{first, second, make(chan net.Conn, 100)}
	forward := func(l net.Listener) {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			m.conns <- c
		}
	}
	go func() {
		var accepting sync.WaitGroup
		accepting.Go(func() { forward(first) })
		accepting.Go(func() { forward(second) })
		accepting.Wait()
		close(m.conns)
	}()
	return m
}

func (m merged) Accept() (net.Conn, error) {
	if c, ok := <-m.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (m merged) Close() error { return errors.Join(m.Listener.Close(), m.second.Close()) }
