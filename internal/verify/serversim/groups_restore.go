package serversim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// pin keeps other procedures from removing a group, until unpin. It returns false if one has already begun to.
func (f *fleet) pin(g *group) (ok bool) {
	f.locked(func() {
		ok = !g.removing && g.restored == nil
		g.pinned = ok
	})
	return ok
}

func (f *fleet) unpin(g *group) { f.locked(func() { g.pinned = false }) }

// groupBackup is a backup, and the position that it includes at least.
type groupBackup struct {
	content []byte
	floor   int
}

// backUp returns a backup of a pinned group.
func (f *fleet) backUp(g *group) groupBackup {
	before := f.read(g)
	backup := groupBackup{floor: before.floor}
	f.insist(fmt.Sprintf("Backup(%v)", g), before.hosts, func(ctx context.Context, h *host) error {
		s, err := f.replica(h, g)
		if err != nil {
			return err
		}
		var b bytes.Buffer
		if _, err := s.Backup(ctx, &b); err != nil {
			return err
		}
		f.locked(func() { backup.content = b.Bytes() })
		return nil
	})
	return backup
}

// restoreGroup takes a backup of a group, and restores it under its name while one host may be down.
func (s *step) restoreGroup(old *group) {
	f := s.world.fleet
	defer f.claim(nil)()
	if !f.pin(old) {
		return
	}
	f.introduce()
	backup := f.backUp(old)

	absent := f.pick(f.nodes)
	if f.Plan.Replicas >= 3 {
		time.AfterFunc(time.Duration(1+f.IntN(4))*time.Second, absent.down(kill))
	}
	if s.is("then-restored") {
		f.unpin(old)
		if !f.remove(old, nil) {
			return
		}
	}
	f.unpin(f.restore(old, backup, without(f.nodes, absent)))
}

// restore gives a group's name to one that is restored on some of the candidates, and returns that one, pinned.
func (f *fleet) restore(old *group, backup groupBackup, candidates []*node) *group {
	g := newGroup(old.founders)
	g.name = old.name
	g.original = old
	g.floor = backup.floor
	g.pinned = true
	g.forbidden = f.read(old).forbidden
	g.hosts = candidates
	for len(g.hosts) > f.Plan.Replicas {
		g.hosts = without(g.hosts, f.pick(g.hosts))
	}
	f.locked(func() { old.restored = g })

	// The first attempt may be given up after moments, or be made on all hosts at once.
	const patient = 15 * time.Second
	removed := f.read(old).removed
	n := f.pick(g.hosts)
	var cluster core.ClusterID
	switch f.IntN(3) {
	case 0:
		cluster, _ = f.callRestore(n, g, backup, !removed, time.Duration(f.IntN(100))*(f.Plan.Latency+f.Plan.SyncTime))
	case 1:
		var successes atomic.Int32
		var calls sync.WaitGroup
		for _, at := range g.hosts {
			calls.Go(func() {
				if _, err := f.callRestore(at, g, backup, false, patient); err == nil && successes.Add(1) > 1 {
					f.Fail(plan.Forks, fmt.Sprintf("two concurrent restores of %v have succeeded", g))
				}
			})
		}
		calls.Wait()
	}

	f.await(fmt.Sprintf("Replace(%v, %v)", g, g.hosts), func(context.Context) (err error) {
		if cluster == 0 {
			cluster, err = f.callRestore(n, g, backup, true, patient)
		}
		return err
	})
	f.locked(func() {
		g.cluster = cluster
		old.removing = true
		f.groups[slices.Index(f.groups, old)] = g
	})
	return g
}

// callRestore calls Restore or Replace once, and returns the cluster ID of the new group.
func (f *fleet) callRestore(n *node, g *group, backup groupBackup, replace bool, timeout time.Duration) (core.ClusterID, error) {
	h := n.host()
	if h == nil {
		return 0, fmt.Errorf("%v is down", n)
	}
	what, restore := "Restore", h.Restore
	if replace {
		what, restore = "Replace", h.Replace
	}

	var s *server.Server
	err := h.call(what, timeout, func(ctx context.Context) error {
		err := restore(ctx, g.name, bytes.NewReader(backup.content), addresses(g.hosts)...)
		if err == nil {
			s, err = h.Group(g.name)
		}
		return err
	})
	f.Logf("%s(%v, %v) at %v returns %q", what, g, g.hosts, n, fmt.Sprint(err))
	if err != nil {
		return 0, err
	}
	return s.Cluster(), nil
}

// introduce waits until every host has heard of every group. Hosts that have never met are separate clusters.
func (f *fleet) introduce() {
	for _, n := range f.nodes {
		f.insist("Placement", []*node{n}, func(ctx context.Context, h *host) error {
			found, err := h.Placement(ctx, addresses(f.nodes)...)
			if err == nil && slices.ContainsFunc(f.live(), func(g *group) bool { return found[g.name] == nil }) {
				return fmt.Errorf("it finds only %v", found)
			}
			return err
		})
	}
}
