package groups

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// backUp takes a backup of a name's group. If it gives up, it returns an older one.
func (o *operation) backUp(name *groupName) []byte {
	g := o.holder(name)
	o.insist(fmt.Sprintf("Backup(%v)", name), o.read(g).hosts, func(ctx context.Context, h *host) error {
		r := groupSet{o.fleet, g}.ReplicaAt(h.p.Node)
		if r == nil {
			return errors.New("it runs no replica")
		}

		backup, err := r.BackUp(ctx)
		if err == nil {
			o.locked(func() { name.backup = backup })
		}
		return err
	})
	return o.latestBackup(name)
}

// latestBackup returns a backup for a name, which may be that of another one.
func (f *fleet) latestBackup(name *groupName) (backup []byte) {
	f.locked(func() {
		backup = name.backup
		if backup == nil {
			backup = f.firstBackup
		}
	})
	return backup
}

// restoreGroup takes a backup of a group, and restores it under its name while one host may be down.
func (s *step) restoreGroup(name *groupName) {
	o := s.begin(nil)
	defer o.end()
	o.introduce()
	r := restoration{name: name, backup: o.backUp(name), replaces: true}

	absent := o.pick(o.nodes)
	if o.Plan.Replicas >= 3 {
		time.AfterFunc(time.Duration(1+o.IntN(4))*time.Second, absent.Down(serversim.Kill))
	}
	if s.Is("then-restored") {
		r.replaces = !o.removeForGood(name)
	}
	r.hosts = o.pickSome(without(o.nodes, absent), o.Plan.Replicas)
	o.insistOnRestore(r)
}

// restoreTimeout is enough for a restore to wait for the old hosts.
const restoreTimeout = 15 * time.Second

func (o *operation) restoreAt(n *node, r restoration, timeout time.Duration) error {
	if !o.alone() {
		timeout = min(timeout, 2*patience)
	}
	return o.callAt(n, r.String(), timeout, func(ctx context.Context, h *host) error { return o.restore(ctx, h, r) })
}

// insistOnRestore restores a group. The first attempt may be given up after moments, or be made on all hosts at once.
func (o *operation) insistOnRestore(r restoration) {
	n := o.pick(r.hosts)
	switch o.IntN(3) {
	case 0:
		if o.restoreAt(n, r, o.moment(100)) == nil {
			return
		}
	case 1:
		r.replaces = false
		var successes atomic.Int32
		var calls sync.WaitGroup
		for _, at := range r.hosts {
			calls.Go(func() {
				if o.restoreAt(at, r, restoreTimeout) == nil && successes.Add(1) > 1 && o.alone() {
					o.Fail(plan.Forks, fmt.Sprintf("two concurrent restores of %v have succeeded", r.name))
				}
			})
		}
		calls.Wait()
	}

	r.replaces = true
	o.await(r.String(), func(context.Context) error { return o.restoreAt(n, r, restoreTimeout) })
}

// rescue makes a node's replica the only voter of its group, as the manual says. The replicas that it leaves out may go on
// among themselves, so their checks end. So do those of the rescued group if another operation lets them add members.
func (o *operation) rescue(old *group, n *node) {
	name := old.name
	var g *group
	o.pause(name, n, func() {
		inherited := o.membership(old).HighestID()
		o.locked(func() {
			if name.stopped[n.Slot] == nil || name.stopped[n.Slot].g != old || o.incarnations[old.cluster] != old {
				return
			}
			g = name.add([]*node{n})
			g.parent = old
			g.cluster = old.cluster
			g.survivor = name.stopped[n.Slot].r.Config.ID
			g.inherited = inherited
			g.digests[0] = 0
			g.removing = g.removing || old.removing
			g.confirmed = true
			name.holder = g
			o.incarnations[g.cluster] = g

			old.makeVoid()
			old.ended = true
			o.rescued = append(o.rescued, g)
			if o.overlapped {
				o.overlap()
			}
		})
		if g == nil {
			return
		}

		o.await(fmt.Sprintf("Rescue(%v)", name), func(context.Context) error {
			return o.callAt(n, "Rescue", serversim.AttemptTimeout+time.Minute, func(_ context.Context, h *host) error {
				_, err := server.Rescue(filepath.Join(h.p.Dir(), "groups", name.text), nil)
				return err
			})
		})
	})
}

// addVoter adds a voter on a node to a group with one voter. The hosts create its replica.
func (o *operation) addVoter(g *group, n *node) {
	o.insist(fmt.Sprintf("adding %v to %v", n, g), o.read(g).hosts, func(ctx context.Context, h *host) error {
		s, err := o.replica(h, g)
		if err == nil {
			err = s.Barrier(ctx)
		}
		if err != nil {
			return err
		}

		c := o.membership(g)
		if len(c.Members) > 1 { // an earlier attempt has taken effect
			return nil
		}
		add := core.Operation{Kind: confchange.AddVoter, ID: c.HighestID() + 1, Address: n.Address()}
		_, err = s.SubmitChange(ctx, core.Change{Operations: []core.Operation{add}, If: c.EntryID, IfSet: true})
		return err
	})
}
