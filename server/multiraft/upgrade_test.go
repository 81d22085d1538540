package multiraft

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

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
