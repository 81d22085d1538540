package multiraft

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

func (w *world) backup(n *node, group string) []byte {
	w.Helper()
	var b bytes.Buffer
	_, err := w.replica(n, group).Backup(w.ctx(), &b)
	w.must(err)
	return b.Bytes()
}

func TestRestoredGroupTakesTheName(t *testing.T) {
	simulate(t, 4, func(w *world) {
		name, a, c, d := w.create(1, 0, 1, 2)[0], w.nodes[0], w.nodes[2], w.nodes[3]
		backup := w.backup(a, name)
		w.refused(a.Restore(w.ctx(), name, bytes.NewReader(backup), a.address), ErrExists)
		for range 2 {
			w.add(a, name)
			w.must(a.Remove(w.ctx(), name))
			w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), a.address, peerOf(w.nodes[1].address), d.address))
			w.placed(name, 0, 1, 3)
			w.counts(d, name, 1)
			c.stop()
			c.start()
			for _, n := range w.nodes {
				w.must(n.Create(w.ctx(), name, w.addresses(0, 1, 2)...))
			}
		}
		w.must(c.Remove(w.ctx(), name))
		w.refused(d.Create(w.ctx(), name, w.addresses(0, 1, 2)...), ErrRemoved)

		// The review would delete a directory with the cluster ID of a removed group.
		_, err := server.Restore(a.dataDir(name), a.group(name).Removed[1], core.Member{ID: 1, Address: a.address}, bytes.NewReader(backup))
		w.must(err)
		w.refused(a.Resume(w.ctx(), name), server.ErrDirectory)
	})
}

// The restored group overwrites the only record of the removal, and the old one returns with a quorum.
func TestRestoreAfterTheLossOfQuorum(t *testing.T) {
	simulate(t, 4, func(w *world) {
		name, a := w.create(1, 0, 1, 2)[0], w.nodes[0]
		backup, old := w.backup(a, name), w.nodes[1:3]
		w.add(a, name)
		for _, n := range old {
			w.counts(n, name, 2)
			n.stop()
		}
		w.refused(a.Remove(w.within(requestTimeout), name), context.DeadlineExceeded)
		w.must(a.Restore(w.ctx(), name, bytes.NewReader(backup), w.addresses(0, 3)...))
		for _, n := range old {
			n.start()
		}
		if all, err := old[0].Placement(w.ctx()); err != nil || !slices.Equal(all[name], w.addresses(0, 3)) {
			w.Errorf("Placement() = %v, %v", all, err)
		}
		w.await("the old group is deleted", func() bool { return !old[0].hasData(name) && !old[1].hasData(name) })
		w.counts(a, name, 1)
	})
}

func TestRestoreRefusesBadInput(t *testing.T) {
	simulate(t, 2, func(w *world) {
		a, b := w.nodes[0], w.nodes[1]
		backup := w.backup(a, w.create(1, 0)[0])
		for _, hosts := range [][]string{nil, {b.address}, {a.address, a.address}} {
			w.refused(a.Restore(w.ctx(), "g", bytes.NewReader(backup), hosts...), ErrInvalid)
		}
		w.refused(a.Restore(w.ctx(), "../g", bytes.NewReader(backup), a.address), ErrInvalid)
		if err := a.Restore(w.ctx(), "g", bytes.NewReader(backup[:len(backup)-1]), a.address); err == nil || a.hasData("g") {
			w.Fatalf("a truncated backup yields %v, and has left data: %t", err, a.hasData("g"))
		}
		w.must(a.Create(w.ctx(), "g", a.address))
		w.configure = func(n *node, _ string, _ *server.Config) error {
			if n == b {
				return errors.New("not here")
			}
			return nil
		}
		w.refused(a.Restore(w.ctx(), "h", bytes.NewReader(backup), a.address, b.address), ErrInvalid)
	})
}
