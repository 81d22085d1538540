package multiraft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// The tests in this file reuse addresses, as an orchestrator does, and repeat calls, as its jobs do.

func TestGroupSurvivesARolloutThatIsRolledBack(t *testing.T) {
	simulate(t, 3, func(w *world) {
		name := w.create(1, 0, 1, 2)[0]
		a, b, c := w.nodes[0].address, w.nodes[1].address, w.nodes[2].address
		rollOut := func(addresses ...string) {
			for i, n := range w.nodes {
				n.relocate(addresses[i])
			}
		}

		w.configure = func(*node, string, *server.Config) error { return errors.New("wrong setting") }
		rollOut("new:1", a, b)
		w.configure = nil
		rollOut(c, "new:1", a)
		for _, n := range w.nodes {
			w.counts(n, name, 1)
		}
	})
}

func TestReplicaThatIsCreatedTwiceIsGivenUp(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, c, target, next := w.nodes[0], w.nodes[2], w.nodes[3], w.nodes[4]
		name := w.create(1, 0, 1, 2)[0]
		other := w.create(1, 3)[0]
		w.introduce()

		var once sync.Once
		var heal func()
		w.configure = func(n *node, group string, _ *server.Config) error {
			if n == target && group == name {
				once.Do(func() { heal = w.isolate(target) })
			}
			return nil
		}
		w.refused(a.Move(w.within(5*time.Second), name, c.address, target.address), context.DeadlineExceeded)
		target.stop()
		heal()
		next.relocate(target.address)
		w.counts(next, name, 1)

		target.address = "new:1"
		target.start()
		w.counts(target, other, 1)
		w.await("the duplicate is set aside", func() bool { return !slices.Contains(target.Groups(), name) })
		w.allReport(name, "")
	})
}

func TestDrainFollowsItsHost(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, drained, target, next := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 1)[0]
		other := w.create(1, 3)[0]
		w.introduce()
		target.stop()

		address := drained.address
		result := make(chan error)
		go func() { result <- a.Drain(w.ctx(), address, target.address) }()
		time.Sleep(3 * time.Second)
		drained.relocate("new:1")
		next.relocate(address)
		target.start()

		w.must(<-result)
		w.empty(drained)
		w.counts(target, name, 1)
		w.counts(next, other, 1)
	})
}

func TestDrainFollowsItsTarget(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, drained, target, next := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 1)[0]
		w.create(1, 2)
		w.introduce()
		w.must(drained.Stop(w.ctx(), name))

		address := target.address
		result := make(chan error)
		go func() { result <- a.Drain(w.ctx(), drained.address, address) }()
		time.Sleep(3 * time.Second)
		target.relocate("new:1")
		next.relocate(address)
		w.must(drained.Resume(w.ctx(), name))

		w.must(<-result)
		w.counts(target, name, 1)
	})
}

func TestDrainSparesAHostThatHasLeftUnknownToTheCaller(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, left, next, target := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		kept := w.create(1, 1)[0]
		moved := w.create(1, 2)[0]
		w.introduce()

		heal := w.isolate(a)
		address := left.address
		left.relocate("new:1")
		next.relocate(address)
		heal()
		if known := a.catalog.Directory(left.identity.ID); known.Address != addrs.Peer(address) {
			w.Fatalf("the caller already knows %+v", known)
		}

		w.must(a.Drain(w.ctx(), address, target.address))
		w.placed(moved, 3)
		if groups := left.Groups(); !slices.Equal(groups, []string{kept}) {
			w.Errorf("the host that has left holds %v", groups)
		}
	})
}

func TestDrainFindsAReplicaThatHasNotRunAtItsAddress(t *testing.T) {
	for _, byID := range []bool{false, true} {
		simulate(t, 5, func(w *world) {
			a, c, d, e := w.nodes[0], w.nodes[2], w.nodes[3], w.nodes[4]
			name := w.create(1, 0, 1, 2)[0]
			w.create(1, 4)
			w.introduce()
			w.must(c.Stop(w.ctx(), name))
			id, former := c.Status(w.ctx()).ID, c.address
			c.relocate("x:1")
			e.relocate(former)
			e.relocate("y:1")
			c.stop()

			if hosts := a.Status(w.ctx()).Catalog[0].Hosts; hosts[2] != (HostInfo{id, "x:1"}) {
				w.Errorf("the group is on %+v", hosts)
			}
			if byID {
				w.refused(a.DrainHost(w.ctx(), id+2), ErrInvalid)
				w.must(a.DrainHost(w.ctx(), id, d.address))
			} else {
				w.must(a.Drain(w.ctx(), c.address, d.address))
			}
			w.placed(name, 0, 1, 3)
		})
	}
}

// The catalog is saved in the background, so a crash could keep a new replica and lose the end of the drain.
func TestDrainedHostThatCrashesWithANewReplicaRaisesNoAlarm(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, d := w.nodes[0], w.nodes[1]
		backup := w.backup(a, w.create(1, 0)[0])
		w.introduce()
		w.must(a.Drain(w.ctx(), d.address))
		w.await("it knows of the drain", func() bool { return d.catalog.Directory(d.identity.ID).Drain == catalog.Drained })
		heal := w.isolate(d)

		// With a change at every moment, the background save is always pausing.
		host := d.Host
		restored := make(chan error, 1)
		go func() { restored <- host.Restore(w.ctx(), "copy", bytes.NewReader(backup), d.address) }()
		for !slices.Contains(host.Groups(), "copy") {
			host.catalog.UpdateHost(a.address, func(*catalog.Host) {})
			time.Sleep(time.Millisecond)
		}
		d.crash()
		<-restored // the crash may have interrupted it

		d.start()
		heal()
		w.counts(d, "copy", 1)
		w.allReport("copy", "")
	})
}

// A host that is cut off cannot tell that from the death of all others, so its Restore succeeds.
func TestRestoreThatADrainHasMissedIsReported(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, d := w.nodes[0], w.nodes[1]
		backup := w.backup(a, w.create(1, 0)[0])
		w.introduce()
		heal := w.isolate(d)
		w.must(d.Restore(w.ctx(), "copy", bytes.NewReader(backup), d.address))
		w.must(a.Drain(w.ctx(), d.address))

		heal()
		w.reports(d, "copy", problemDrained)
		w.must(a.Drain(w.ctx(), d.address))
		w.allReport("copy", "")
		w.counts(a, "copy", 1)
	})
}

func TestOnlyVotersProveARemoval(t *testing.T) {
	for _, replaces := range []bool{false, true} {
		simulate(t, 4, func(w *world) {
			former, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
			name := w.create(1, 0, 1, 2)[0]
			w.must(former.Create(w.ctx(), "other", former.address)) // so that it keeps its ID
			w.must(former.Move(w.ctx(), name, former.address, d.address))
			backup, id := w.backup(b, name), w.replica(b, name).Cluster()

			heal := w.split(c, d)
			address := d.address
			d.relocate("new:1")
			former.relocate(address)
			if replaces {
				w.must(b.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(backup), b.address))
			} else {
				w.refused(b.RemoveGroup(w.within(10*time.Second), name, id), ErrUnconfirmed)
			}
			w.counts(c, name, 1)
			w.add(c, name)

			heal()
			w.keepsFenced(name, 2, c, d)
		})
	}
}

func TestRepeatedRemovalLetsTheFilesExpire(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		name := w.create(1, 0, 1, 2)[0]
		id := w.replica(a, name).Cluster()
		w.refused(a.RemoveGroup(w.ctx(), name, id+2), ErrNoReplica)
		w.refused(a.RemoveGroup(w.ctx(), "other", id), ErrNoReplica)

		heal := w.isolate(a)
		w.refused(a.RemoveGroup(w.within(10*time.Second), name, id), ErrUnconfirmed)
		heal()
		w.allReport(name, problemFenced)

		w.must(w.nodes[1].RemoveGroup(w.ctx(), name, id))
		w.allReport(name, "")
		w.passDay()
		for _, n := range w.nodes {
			if items := n.eraser.listTrash(); len(items) > 0 {
				w.Errorf("%s keeps %v", n.address, items)
			}
		}
	})
}

func TestRepeatedRemovalTellsADrillFromTheLiveGroup(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, spare := w.nodes[0], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.must(spare.Restore(w.ctx(), name, bytes.NewReader(w.backup(a, name)), spare.address))
		drill := w.replica(spare, name).Cluster()
		w.must(spare.RemoveGroup(w.ctx(), name, drill))
		w.introduce()
		w.must(spare.RemoveGroup(w.ctx(), name, drill))
		w.counts(a, name, 1)

		// The end of the drill proves nothing about the other group.
		defer w.split(w.nodes[1:3]...)()
		for range 2 {
			w.refused(a.Remove(w.within(10*time.Second), name), ErrUnconfirmed)
		}
	})
}

func TestRemoveDoesNotWaitForAGroupThatWasReplaced(t *testing.T) {
	simulate(t, 2, func(w *world) {
		dead, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		backup := w.backup(dead, name)
		w.introduce()
		dead.stop()
		w.must(b.Replace(w.ctx(), name, bytes.NewReader(backup), b.address))
		for range 2 {
			w.must(b.Remove(w.ctx(), name))
		}
	})
}

func TestReplaceGroupEndsOnlyTheGroupThatItNames(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		name := w.create(1, 0, 1, 2)[0]
		backup, id := w.backup(a, name), w.replica(a, name).Cluster()
		w.add(a, name)
		later := w.backup(a, name)
		replace := func(n *node, backup []byte) error {
			return n.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(backup), w.addresses(0, 1, 2)...)
		}
		w.refused(a.ReplaceGroup(w.ctx(), "mistyped", id, bytes.NewReader(backup), a.address), ErrInvalid)
		w.refused(a.ReplaceGroup(w.ctx(), name, id+2, bytes.NewReader(backup), a.address), ErrExists)

		w.must(replace(a, backup))
		w.counts(a, name, 1)
		w.add(a, name)
		w.add(a, name)
		for _, n := range w.nodes {
			w.must(replace(n, backup))
			w.refused(replace(n, later), ErrExists)
			w.counts(n, name, 3)
		}

		w.must(a.Remove(w.ctx(), name))
		w.refused(replace(a, backup), ErrRemoved)
	})
}

// Each sync takes a millisecond, so the crashes fall between all steps of the call.
func TestCrashDuringReplaceGroupLeavesOneGroup(t *testing.T) {
	step := testsize.Pick(2*time.Millisecond, time.Millisecond)
	outcomes := map[uint64]bool{}
	for delay := time.Duration(0); !outcomes[1]; delay += step {
		simulate(t, 1, func(w *world) {
			n := w.nodes[0]
			name := w.create(1, 0)[0]
			backup, id := w.backup(n, name), w.replica(n, name).Cluster()
			w.add(n, name)
			replace := func(h *Host) error {
				return h.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(backup), addrs.Peer(n.address))
			}

			var call sync.WaitGroup
			h := n.Host
			call.Go(func() { _ = replace(h) }) // the crash may come first
			time.Sleep(delay)
			n.crash()
			call.Wait()
			n.start()

			count := uint64(1)
			if w.replica(n, name).Cluster() == id {
				count = 2
				w.reports(n, name, "")
			}
			w.counts(n, name, count)
			outcomes[count] = true

			w.must(replace(n.Host))
			w.counts(n, name, 1)
		})
		if t.Failed() {
			t.Fatalf("the crash came after %v", delay)
		}
	}
	if !outcomes[2] {
		t.Error("no crash has interrupted the call")
	}
}

func TestDrainHostNeverTurnsIntoARebuild(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, old, next := w.nodes[0], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.introduce()
		id := old.Status(w.ctx()).ID
		w.refused(a.DrainHost(w.ctx(), id, old.address), ErrInvalid)

		old.stop()
		next.relocate(old.address)
		w.must(a.DrainHost(w.ctx(), id, next.address))
		w.counts(next, name, 1)
	})
}

func TestMoveNeverTurnsIntoARebuild(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, source, target := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 1)[0]
		w.introduce()
		target.stop()

		from, to := source.address, target.address
		result := make(chan error)
		go func() { result <- a.Move(w.within(15*time.Second), name, from, to) }()
		time.Sleep(2 * time.Second)
		source.relocate(to)
		w.mentions(<-result, "has taken the target's address")
	})
}

func TestWipedHostDoesNotHideTheMoveOfItsSuccessor(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, c := w.nodes[0], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(c, name, 1)
		id, former := c.Status(w.ctx()).ID, c.address
		c.stop()
		c.wipe()
		c.start()
		w.must(a.DrainHost(w.ctx(), id, c.address))
		c.relocate("new:1")
		w.mentions(a.Drain(w.ctx(), former), "has moved to new:1")
	})
}

func TestProofAfterARestoreLetsNoFilesExpire(t *testing.T) {
	simulate(t, 2, func(w *world) {
		old, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		backup, id := w.backup(old, name), w.replica(old, name).Cluster()
		w.introduce()
		heal := w.isolate(old)
		w.must(b.Restore(w.ctx(), name, bytes.NewReader(backup), b.address))
		w.refused(b.RemoveGroup(w.within(10*time.Second), name, id), ErrUnconfirmed)
		w.add(old, name)

		heal()
		w.must(b.RemoveGroup(w.ctx(), name, id))
		w.keepsFenced(name, 2, old)
	})
}

func TestRebuildDoesNotMissTheLossesAtAnEarlierAddress(t *testing.T) {
	testsize.Slow(t)
	for _, test := range []struct{ begun, reused bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		simulate(t, 4, func(w *world) {
			a, c := w.nodes[0], w.nodes[2]
			names := w.create(2, 0, 1, 2)
			w.introduce()
			id, former := c.Status(w.ctx()).ID, c.address
			c.stop()
			c.wipe()
			c.start()
			if test.begun {
				w.must(a.Move(w.ctx(), names[0], c.address, c.address))
			}
			c.relocate("new:1")
			if test.reused {
				w.nodes[3].relocate(former)
			}

			w.mentions(a.Drain(w.within(20*time.Second), c.address, c.address), fmt.Sprint("the ID ", id))
			w.must(a.DrainHost(w.ctx(), id, c.address))
			w.must(a.Drain(w.ctx(), c.address, c.address))
			for _, name := range names {
				w.counts(c, name, 1)
			}
		})
	}
}

func TestRebuildDoesNotWaitForOtherDeadHosts(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, b, c, stranger := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[4]
		name := w.create(1, 0, 1, 2)[0]
		w.create(1, 1, 3, 4)
		w.introduce()

		// A host that shares a group with it is not its earlier disk.
		b.stop()
		w.must(a.Drain(w.ctx(), c.address, c.address))
		b.start()

		// Nor is any other, if the losses are at its address.
		stranger.stop()
		files := c.dataDir(name)
		c.stop()
		w.must(c.process.RemoveAll(files))
		c.start()
		w.must(a.Drain(w.ctx(), c.address, c.address))

		c.stop()
		c.wipe()
		c.start()
		w.must(a.Drain(w.ctx(), c.address, c.address))
		w.counts(c, name, 1)
	})
}

func TestReplaceGroupSeeksItsProofAfterTheCallerHasGivenUp(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		name := w.create(1, 0, 1, 2)[0]
		backup, id := w.backup(a, name), w.replica(a, name).Cluster()
		ctx, cancel := context.WithCancel(w.ctx())
		defer cancel()
		w.configure = func(*node, string, *server.Config) error {
			cancel()
			return nil
		}

		w.refused(a.ReplaceGroup(ctx, name, id, bytes.NewReader(backup), a.address), context.Canceled)
		time.Sleep(5 * time.Second)
		w.must(a.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(backup), a.address))
		w.empty(w.nodes[1:]...)
		w.allReport(name, "")
	})
}

func TestRemoveSparesTheWinnerOfAContest(t *testing.T) {
	for _, unaware := range []bool{false, true} {
		simulate(t, 3, func(w *world) {
			loser, winner, caller := w.nodes[0], w.nodes[1], w.nodes[2]
			name := w.create(1, 0)[0]
			backup, id := w.backup(loser, name), w.replica(loser, name).Cluster()
			w.must(winner.Restore(w.ctx(), name, bytes.NewReader(backup), winner.address))
			_, err := caller.Placement(w.ctx(), loser.address)
			w.must(err)
			if !unaware {
				w.introduce()
				w.must(caller.RemoveGroup(w.ctx(), name, id))
			} else { // the caller knows of no rival, and the loser hears of the removal during its own call
				heal := w.isolate(caller)
				_, err := loser.Placement(w.ctx(), winner.address)
				w.must(err)
				w.refused(caller.RemoveGroup(w.within(10*time.Second), name, id), ErrUnconfirmed)
				time.AfterFunc(10*time.Millisecond, heal)
			}

			err = loser.Remove(w.ctx(), name)
			if err != nil {
				w.refused(err, ErrExists)
			}
			time.Sleep(5 * time.Second)
			w.empty(loser)
			w.counts(winner, name, 1)
		})
	}
}

func TestRescuedGroupReusesTheIDOfAnAbandonedMember(t *testing.T) {
	simulate(t, 5, func(w *world) {
		a, b, survivor, abandoned, added := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3], w.nodes[4]
		name := w.create(1, 0, 1, 2)[0]
		w.introduce()
		w.counts(survivor, name, 1)
		survivor.stop()
		w.must(a.Move(w.ctx(), name, b.address, abandoned.address))
		time.Sleep(3 * time.Second)
		a.stop()
		abandoned.stop()
		survivor.start()
		w.rescue(survivor, name)
		w.counts(survivor, name, 1)

		add := core.Operation{Kind: confchange.AddVoter, ID: 4, Address: added.address}
		_, err := w.replica(survivor, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{add}})
		w.must(err)
		w.counts(added, name, 1)

		abandoned.start()
		w.reports(abandoned, name, problemFenced)
		w.must(survivor.DrainHost(w.ctx(), added.Status(w.ctx()).ID, b.address))
		w.placed(name, 1, 2)
	})
}

func TestHostDoesNotFoundAGroupUnderItsFormerAddress(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, moved, next := w.nodes[0], w.nodes[2], w.nodes[3]
		other := w.create(1, 2)[0]
		w.introduce()
		founders := w.addresses(0, 1, 2)
		moved.relocate("new:1")
		w.mentions(a.Create(w.within(10*time.Second), "g", founders...), "cannot tell whether")

		next.relocate(founders[2])
		w.must(a.Create(w.ctx(), "g", founders...))
		w.counts(next, "g", 0)
		if groups := moved.Groups(); !slices.Equal(groups, []string{other}) {
			t.Errorf("the host that has left holds %v", groups)
		}
	})
}

// The founders cannot reach each other, so no election ends the founding.
func TestRepeatedCreateFollowsFoundersThatHaveMoved(t *testing.T) {
	simulate(t, 4, func(w *world) {
		caller, founders := w.nodes[3], w.addresses(0, 1, 2)
		w.introduce()
		for i, n := range w.nodes[:3] {
			next := w.nodes[(i+1)%3]
			defer w.network.Cut(n.site, next.site)()
			defer w.network.Cut(next.site, n.site)()
		}
		w.must(caller.Create(w.ctx(), "g", founders...))

		w.nodes[1].relocate("x:1")
		w.nodes[2].relocate("y:1")
		w.must(caller.Create(w.ctx(), "g", founders...))
	})
}

// The restore overwrites the record of the only host on its side that has stored the joint membership.
func TestProofCoversAMoveThatAReplacedVoterHasAccepted(t *testing.T) {
	for delay := time.Duration(0); delay < 6*time.Millisecond; delay += testsize.Reduce(6*time.Millisecond, time.Millisecond) {
		simulate(t, 4, func(w *world) {
			a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
			name := w.create(1, 0, 1, 2)[0]
			w.introduce()
			w.lead(a, name)
			backup, id := w.backup(a, name), w.replica(a, name).Cluster()
			for _, n := range []*node{a, d} {
				defer w.network.Cut(n.site, c.site)()
				defer w.network.Cut(c.site, n.site)()
			}
			time.Sleep(5 * time.Second)

			ctx := w.within(20 * time.Second)
			var move sync.WaitGroup
			move.Go(func() { _ = a.Move(ctx, name, c.address, d.address) }) // the partition may come first
			for !b.table.group(name).run.seat.Replica.View().Latest.IsJoint() {
				w.must(ctx.Err())
				time.Sleep(200 * time.Microsecond)
			}
			time.Sleep(delay)
			defer w.split(b, c)()
			move.Wait()

			w.must(b.ReplaceGroup(w.ctx(), name, id, bytes.NewReader(backup), b.address, c.address))
			removal := b.RemoveGroup(w.within(15*time.Second), name, id)
			_, write := w.replica(a, name).Submit(w.within(5*time.Second), []byte{1})
			if removal == nil && write == nil {
				t.Errorf("after a partition at %v, RemoveGroup has succeeded, and the group commits", delay)
			}
		})
	}
}

func TestHostsOfARestoredGroupProveTheEndOfTheOldOne(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a := w.nodes[0]
		name := w.create(1, 0, 1, 2)[0]
		backup, id := w.backup(a, name), w.replica(a, name).Cluster()
		heal := w.isolate(a)
		w.refused(a.RemoveGroup(w.within(10*time.Second), name, id), ErrUnconfirmed)
		heal()
		w.allReport(name, problemFenced)

		w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), w.addresses(0, 1, 2)...))
		w.must(a.RemoveGroup(w.ctx(), name, id))
	})
}

func TestReplicaThatHasNotRunProvesNothingAboutLaterVoters(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, b, c, d := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.introduce()
		w.lead(a, name)
		time.Sleep(3 * time.Second)
		c.stop()
		w.must(a.Move(w.ctx(), name, c.address, d.address))
		b.crash() // before its record has the new voters

		heal := w.split(b, c)
		w.configure = func(n *node, _ string, _ *server.Config) error {
			if n == b {
				return errors.New("wrong setting")
			}
			return nil
		}
		b.start()
		c.start()
		w.refused(b.Remove(w.within(15*time.Second), name), ErrUnconfirmed)
		w.add(a, name)

		heal()
		w.reports(a, name, problemFenced)
		w.must(b.Remove(w.ctx(), name))
	})
}

func TestAllVotersProveARemovalWithoutHavingRun(t *testing.T) {
	simulate(t, 3, func(w *world) {
		name := w.create(1, 0, 1, 2)[0]
		w.configure = func(*node, string, *server.Config) error { return errors.New("wrong setting") }
		for _, n := range w.nodes {
			n.crash()
			n.start()
		}
		w.must(w.nodes[0].Remove(w.ctx(), name))
		w.allReport(name, "")
	})
}

func TestMemberIsAddedAtAnAddressThatAHostHasLeft(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, moved, next := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0)[0]
		w.create(1, 1)
		w.introduce()
		address := moved.address
		moved.relocate("new:1")

		add := core.Operation{Kind: confchange.AddVoter, ID: 2, Address: address}
		_, err := w.replica(a, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{add}})
		w.must(err)
		time.Sleep(20 * time.Second)
		next.relocate(address)
		w.counts(next, name, 1)
	})
}

func TestRemovalWaitsForAReplicaThatIsStarting(t *testing.T) {
	simulate(t, 3, func(w *world) {
		a, b, dead := w.nodes[0], w.nodes[1], w.nodes[2]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(b, name, 1)
		dead.crash() // so Start waits for its catalog
		b.crash()

		result := make(chan error)
		go func() { result <- a.Remove(w.ctx(), name) }()
		time.Sleep(5 * time.Second)
		b.start()
		w.must(<-result)
	})
}

// The hosts' IDs are random, and must not decide between the homes.
func TestReplicasThatNewHostsTakeInFindEachOther(t *testing.T) {
	testsize.Slow(t)
	for range 16 {
		simulate(t, 2, func(w *world) {
			name := w.create(1, 0, 1)[0]
			time.Sleep(3 * time.Second)
			for _, n := range w.nodes {
				n.stop()
				files := n.disk.Files()
				delete(files, "/"+identityName)
				delete(files, "/"+groupsName+"/"+name+recordSuffix)
				n.disk.SetFiles(files)
			}
			for i, n := range w.nodes {
				n.address = fmt.Sprintf("new%d:1", i)
				n.start()
			}

			w.introduce()
			w.counts(w.nodes[0], name, 1)
		})
	}
}

func TestRestoreKeepsTheTextOfAHostThatHasMoved(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		backup := w.backup(b, w.create(1, 1)[0])
		ctx, cancel := context.WithCancel(w.ctx())
		defer cancel()
		w.configure = func(n *node, group string, _ *server.Config) error {
			if group == "g" && n == b {
				return errors.New("wrong setting")
			}
			cancel()
			return nil
		}
		w.refused(a.Restore(ctx, "g", bytes.NewReader(backup), a.address, b.address), context.Canceled)
		w.await("it has started", func() bool { return slices.Contains(a.Groups(), "g") })

		a.stop()
		b.relocate("new:1 text1")
		a.start()
		_, err := a.Placement(w.ctx(), b.address)
		w.must(err)
		w.await("the voter is added", func() bool { return len(w.status(a, "g").Configuration.Members) == 2 })
		if got := w.status(a, "g").Configuration.Members[1].Address; got != b.address {
			t.Errorf("the member has the address %q", got)
		}
	})
}

// The hosts' IDs are random, so the test tries both orders.
func TestRestoreUsesTheHostThatHasAnAddressOnceTheBackupIsRead(t *testing.T) {
	for _, lowerLeaves := range []bool{false, true} {
		simulate(t, 3, func(w *world) {
			a, left, next := w.nodes[0], w.nodes[1], w.nodes[2]
			backup := w.backup(left, w.create(1, 1)[0])
			w.create(1, 2)
			w.introduce()
			if (left.identity.ID < next.identity.ID) != lowerLeaves {
				left, next = next, left
			}

			address := left.address
			source, sink := io.Pipe()
			result := make(chan error, 1)
			go func() { result <- a.Restore(w.ctx(), "copy", source, a.address, address) }()
			_, err := sink.Write(backup[:1])
			w.must(err)
			left.relocate("new:1")
			next.relocate(address)
			_, err = sink.Write(backup[1:])
			w.must(errors.Join(err, sink.Close()))

			w.must(<-result)
			if slices.Contains(left.Groups(), "copy") {
				w.Fatal("the host that has left has a replica")
			}
			w.counts(next, "copy", 1)
		})
	}
}

// The replicas of a host may have different former addresses, and an original may start or stop at any time.
func TestMovedReplicasShareOnlyAFreshAnswerAboutTheSameAddress(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		w.introduce()
		moved, former := a.table.group(name).run, addrs.Peer(a.address) // to b, it looks like a replica that has moved

		for _, c := range []struct {
			address string
			began   time.Duration // after the call
			shared  bool
		}{{former, time.Second, true}, {former, -time.Second, false}, {"other:1", time.Second, false}} {
			<-b.copies.original
			b.copies.original <- originalCheck{address: c.address, began: time.Now().Add(c.began), runs: true}
			err := b.copies.checkMoved(w.ctx(), moved, former)
			if (err != nil) != c.shared {
				w.Errorf("%+v: %v", c, err)
			}
		}
	})
}
