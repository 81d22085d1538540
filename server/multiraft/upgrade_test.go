package multiraft

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// stopAsV030 stops a host, and leaves in its directory only what v0.3.0 writes.
func (n *node) stopAsV030() {
	groups := n.table.all()
	n.stop()
	files := n.disk.Files()
	delete(files, "/"+catalogName)
	n.disk.SetFiles(files)

	n.putFile("/"+identityName, []byte(`{"format":1,"cluster":7}`))
	for _, g := range groups {
		g.noteMembers()
		g.Format = 1
		g.Name = ""
		g.Origin = catalog.Origin{Adopted: g.Adopted}
		text, err := json.Marshal(&g.Record)
		n.w.must(err)
		n.putFile("/"+filepath.ToSlash(filepath.Join(groupsName, g.name+recordSuffix)), text)
	}
}

func TestUndatedRivalsAreLeftToTheOperator(t *testing.T) {
	for _, undated := range [][]int{{0}, {1}, {0, 1}} {
		simulate(t, 3, func(w *world) {
			live, stale, third := w.nodes[0], w.nodes[1], w.nodes[2]
			for _, n := range w.nodes[:2] {
				w.must(n.Create(w.ctx(), "g", n.address))
				w.add(n, "g")
			}
			w.add(live, "g")
			for _, i := range undated {
				w.nodes[i].stopAsV030()
				w.nodes[i].start()
			}

			w.introduce()
			for _, n := range w.nodes {
				w.reports(n, "g", problemContested)
			}
			w.counts(live, "g", 2)
			w.counts(stale, "g", 1)
			w.refused(third.Remove(w.ctx(), "g"), ErrExists)

			w.must(stale.Remove(w.ctx(), "g"))
			w.reports(live, "g", "")
			w.counts(live, "g", 2)
			w.empty(stale)
		})
	}
}

func TestDrainWaitsForAGroupThatIsStoppedSinceV030(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, c, d := w.nodes[0], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.counts(c, name, 1)
		c.stop()
		for _, n := range w.nodes[:2] {
			w.must(n.Stop(w.ctx(), name))
		}
		for _, n := range w.nodes[:2] {
			n.stopAsV030()
		}
		for _, n := range w.nodes[:2] {
			n.start()
		}

		w.mentions(a.Drain(w.within(20*time.Second), c.address, d.address), "has no leader")
		for _, n := range w.nodes[:2] {
			w.must(n.Resume(w.ctx(), name))
		}
		w.must(a.Drain(w.ctx(), c.address, d.address))
		w.placed(name, 0, 1, 3)
	})
}

func TestHostThatIsDeadSinceV030DoesNotFollowAnother(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, dead, other := w.nodes[0], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.create(1, 3)
		dead.stop()
		for _, n := range w.nodes[:2] {
			n.stopAsV030()
		}
		for _, n := range w.nodes[:2] {
			n.start()
		}
		w.introduce()

		other.relocate(dead.address)
		other.relocate("new:1")
		if hosts := a.Status(w.ctx()).Catalog[0].Hosts; hosts[2] != (HostInfo{0, addrs.Peer(dead.address)}) {
			t.Errorf("the group is on %+v", hosts)
		}
		w.reports(other, name, "")
	})
}

func TestCopyFromV030IsRefused(t *testing.T) {
	simulate(t, 2, func(w *world) {
		original, clone := w.nodes[0], w.nodes[1]
		name := w.create(1, 0)[0]
		clone.stop()
		original.stopAsV030()
		original.image(clone)()
		original.start()

		for range 2 { // the first attempt gives the directory an ID
			_, err := Start(clone.boot())
			w.refused(err, server.ErrDirectory)
			clone.unmount()
		}
		w.counts(original, name, 1)
	})
}

// stopAsV050 stops the hosts that run, and removes from their catalogs what v0.5.0 does not record.
func (w *world) stopAsV050() {
	running := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.Host == nil })
	for _, n := range running {
		n.stop()
	}
	for _, n := range running {
		facts, err := catalog.Decode(n.disk.Files()["/"+catalogName])
		w.must(err)
		facts.Directories = nil
		for _, g := range facts.Groups {
			for i := range g.Incarnations {
				g.Incarnations[i].Succeeded = false
				g.Incarnations[i].Settled = false
				g.Incarnations[i].Homes = nil
			}
		}

		old := catalog.New()
		old.Merge(facts)
		text, _ := old.Encode()
		n.putFile("/"+catalogName, text)
	}
}

func TestRemoveAfterAReplaceByV050(t *testing.T) {
	for _, returns := range []bool{false, true} {
		t.Run(fmt.Sprint("returns=", returns), func(t *testing.T) {
			simulate(t, 2, func(w *world) {
				old, b := w.nodes[0], w.nodes[1]
				name := w.create(1, 0)[0]
				backup := w.backup(old, name)
				w.introduce()
				heal := w.isolate(old)
				w.must(b.Replace(w.ctx(), name, bytes.NewReader(backup), b.address))
				w.add(old, name)

				w.stopAsV050()
				heal()
				b.start()
				if returns {
					old.start()
				}
				w.must(b.Remove(w.ctx(), name))

				// Nothing on record tells that replacement from a removal which still needs its proof.
				err := b.Remove(w.within(20*time.Second), name)
				if !returns {
					w.refused(err, ErrUnconfirmed)
					return
				}
				w.must(err)
				w.keepsFenced(name, 2, old)
			})
		})
	}
}

func TestDrainByV050SurvivesTheUpgrade(t *testing.T) {
	for _, moves := range []bool{false, true} {
		t.Run(fmt.Sprint("moves=", moves), func(t *testing.T) {
			simulate(t, 3, func(w *world) {
				a, drained, c := w.nodes[0], w.nodes[1], w.nodes[2]
				name := w.create(1, 0)[0]
				w.create(1, 1)
				w.create(2, 2)
				w.introduce()
				w.refused(a.Drain(w.within(5*time.Second), drained.address, "down:1"), context.DeadlineExceeded)

				w.stopAsV050()
				if moves {
					drained.address = "new:1"
				}
				for _, n := range w.nodes {
					n.start()
				}
				w.must(a.Drain(w.ctx(), a.address))
				w.placed(name, 2)

				// A replica ends the drain.
				w.must(c.Move(w.ctx(), name, c.address, drained.address))
				w.must(c.Drain(w.ctx(), c.address))
			})
		})
	}
}

func TestHostOnV050KeepsTheMarkOfItsAddress(t *testing.T) {
	simulate(t, 1, func(w *world) {
		n := w.nodes[0]
		old := catalog.Directory{ID: 11, Address: "old:1"} // as its answers show it
		n.catalog.Learn(catalog.Facts{Directories: []catalog.Directory{old},
			Hosts: []catalog.Host{{Address: old.Address, Drained: true}}})
		if !n.isDrained(old) {
			w.Error("the host counts as serving")
		}
	})
}

func TestHostThatIsDeadSinceV050SharesItsAddress(t *testing.T) {
	simulate(t, 4, func(w *world) {
		a, b, dead, spare := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		name := w.create(1, 0, 1, 2)[0]
		w.introduce()
		w.must(a.Move(w.ctx(), name, dead.address, spare.address))
		w.must(a.Move(w.ctx(), name, spare.address, dead.address))
		dead.stop()
		w.stopAsV050()
		b.address = dead.address
		for _, n := range []*node{a, b, spare} {
			n.start()
		}
		w.counts(a, name, 1)
		w.mentions(a.Drain(w.within(20*time.Second), dead.address, spare.address), "known for [5], so call SubmitChange")

		_, err := w.replica(a, name).SubmitChange(w.ctx(), core.Change{Operations: []core.Operation{
			{Kind: confchange.Remove, ID: 5}, {Kind: confchange.AddVoter, ID: 6, Address: spare.address}}})
		w.must(err)
		w.counts(spare, name, 1)
		w.await("the dead replica has left", func() bool {
			c := w.status(a, name).Configuration
			return !c.Has(5)
		})
	})
}
