package multiraft

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
)

// relocate restarts the node at another address.
func (n *node) relocate(address string) {
	n.stop()
	n.address = address
	n.start()
	time.Sleep(5 * time.Second)
}

func TestDrainRefusesTheFormerAddressOfAHost(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, c, d, e := w.nodes[0], w.nodes[2], w.nodes[3], w.nodes[4]
		name := w.create(1, 0, 1, 2)[0]
		w.introduce()
		d.stop()
		former := c.address

		c.relocate("second:1")
		c.relocate("third:1")
		w.mentions(a.Drain(w.ctx(), former), "has moved to third:1")

		// The address now stands for the host that has taken it.
		e.relocate(former)
		e.stop()
		w.must(a.Drain(w.ctx(), former))

		d.start()
		w.must(a.Drain(w.ctx(), c.address, d.address))
		w.placed(name, 0, 1, 3)
		w.must(a.Drain(w.ctx(), "second:1"))
	})
}

func TestDrainRefusesAnUnknownAddress(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.create(1, 0)
		w.introduce()
		b.stop()
		for range 2 {
			w.refused(a.Drain(w.ctx(), "mistyped:1"), ErrInvalid)
			w.refused(a.Drain(w.ctx(), "mistyped:1", "mistyped:1"), ErrInvalid)
			w.must(a.Drain(w.ctx(), b.address))
		}
	})
}

func TestDrainWaitsForAQuorumBehindAPartition(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 7, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.create(1, 4, 5, 6)
		w.introduce()
		heal := w.split(a, b, d)
		w.must(a.Move(w.ctx(), name, c.address, d.address))
		w.mentions(c.Drain(w.within(20*time.Second), d.address), "cannot tell whether group")

		heal()
		w.must(c.Drain(w.ctx(), d.address, c.address))
		w.placed(name, 0, 1, 2)
	})
}

func TestDrainWaitsForTheVotersOfARestore(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		backup := w.backup(c, w.create(1, 2)[0])
		w.introduce()
		ctx, cancel := context.WithCancel(w.ctx())
		defer cancel()
		w.configure = func(*node, string, *server.Config) error {
			cancel()
			return nil
		}

		w.refused(a.Restore(ctx, "g", bytes.NewReader(backup), a.address, b.address), context.Canceled)
		w.await("it has started", func() bool { return slices.Contains(a.Groups(), "g") })
		b.stop()
		a.crash()
		a.start()
		w.must(a.Drain(w.ctx(), b.address, c.address))
		w.reports(a, "g", "")
		w.placed("g", 0, 2)
	})
}

func TestMoveNoticesAReplicaUnderAnEarlierAddress(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.must(c.Stop(w.ctx(), name))
		c.relocate("new:1")
		w.mentions(a.Move(w.within(5*time.Second), name, c.address, a.address), "already has a replica")
	})
}

func TestNewTargetDoesNotVouchForAWipedHost(t *testing.T) {
	simulate(t, 4, func(w *world) {
		wiped, target := w.nodes[0], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(w.nodes[2], name, 1)
		wiped.stop()
		wiped.wipe()
		heal := w.split(wiped, target)
		wiped.start()
		w.refused(wiped.Drain(w.ctx(), wiped.address, target.address), ErrInvalid)
		w.refused(target.Drain(w.ctx(), wiped.address, target.address), ErrInvalid)

		heal()
		w.reports(wiped, name, problemLost)
		w.must(wiped.Drain(w.ctx(), wiped.address, target.address))
		w.placed(name, 1, 2, 3)
	})
}

func TestClusterWithoutGroupsDrains(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.introduce()
		w.must(a.Drain(w.ctx(), a.address, b.address))
		w.must(b.Drain(w.ctx(), c.address))
	})
}

func TestHostThatHasReachedNoOtherIsNotDrained(t *testing.T) {
	simulate(t, 3, func(w *world) {
		c := w.nodes[2]
		w.introduce()
		c.stop()
		rollBack := c.image(c)
		c.start()
		name := w.create(1, 0, 1, 2)[0]
		w.counts(c, name, 1)
		heal := w.isolate(c)

		for _, test := range []struct {
			lose func()
			want error
		}{{rollBack, context.DeadlineExceeded}, {c.wipe, ErrInvalid}} {
			c.stop()
			test.lose()
			c.start()
			w.refused(c.Drain(w.within(20*time.Second), c.address), test.want)
			w.refused(c.Drain(w.within(20*time.Second), c.address, c.address), test.want)
		}

		heal()
		w.reports(c, name, problemLost)
		w.must(c.Drain(w.ctx(), c.address, c.address))
		w.counts(c, name, 1)
	})
}

func TestRepeatedDrainFindsTheGroupsBehindAPartition(t *testing.T) {
	simulate(t, 4, func(w *world) {
		wiped, fresh := w.nodes[0], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		wiped.stop()
		wiped.wipe()
		heal := w.split(wiped, fresh)
		wiped.start()
		w.must(fresh.Drain(w.ctx(), wiped.address)) // neither can tell this from a cluster without groups

		heal()
		w.reports(wiped, name, problemLost)
		w.must(fresh.Drain(w.ctx(), wiped.address, fresh.address))
		w.placed(name, 1, 2, 3)
	})
}

// The dead host has writes that the backup lacks, and would serve again if it returned.
func TestDrainWaitsForTheDeadRivalOfARestoredGroup(t *testing.T) {
	testsize.Slow(t)
	simulate(t, 5, func(w *world) {
		dead, b, d := w.nodes[0], w.nodes[1], w.nodes[3]
		name := w.create(1, 0)[0]
		other := w.create(1, 1, 0, 2)[0]
		backup, id := w.backup(dead, name), w.replica(dead, name).Cluster()
		w.add(dead, name)
		w.introduce()
		dead.stop()
		w.must(b.Restore(w.ctx(), name, bytes.NewReader(backup), b.address))

		w.mentions(b.Drain(w.within(time.Minute), dead.address, d.address), "RemoveGroup")
		w.placed(other, 1, 2, 3)

		// That group may also have moved to another silent host.
		w.nodes[4].stop()
		w.mentions(b.Drain(w.within(time.Minute), w.nodes[4].address), fmt.Sprint("RemoveGroup with the ID ", uint64(id)))

		w.refused(b.RemoveGroup(w.within(5*time.Second), name, id), ErrUnconfirmed)
		w.must(b.Drain(w.ctx(), dead.address, d.address))
		dead.start()
		w.keepsFenced(name, 2, dead)
	})
}

func TestNextHostAtADrainedAddressIsNotDrained(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, drained, next, empty := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 0)[0]
		w.create(1, 2)
		w.introduce()
		w.must(a.Drain(w.ctx(), drained.address))

		drained.stop()
		empty.relocate(drained.address) // it gets a new ID
		if a.isDrained(a.catalog.Directory(empty.identity.ID)) {
			w.Error("the new host counts as drained")
		}

		empty.stop()
		next.relocate(drained.address)
		next.relocate(drained.address)
		w.must(a.Drain(w.ctx(), a.address))
		w.counts(next, name, 1)
	})
}
