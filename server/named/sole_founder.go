package named

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// A sole founder is a node whose Config.Founders has only its own name. It has no other founder to ask, so it founds a cluster
// of one voter when no other cluster shows itself. That is a guess, so the rules here can only make a second cluster less
// likely, and stop some. founding.go has the safe way, which needs several founders.

// rivalsMax bounds the names in soleFounding. The node waits for any rival beyond them.
const rivalsMax = 64

type soleFounding struct {
	quietSince time.Time   // since when members could have contacted the node, and have not; only watchPeers uses it
	warning    sync.Once   // see warnOfSoleFounder
	founded    atomic.Bool // the node has founded its cluster alone since Start

	mu     sync.Mutex
	rivals []string // the sole founders that have asked this one
}

func (b *soleFounding) noteAsker(asker *message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if asker.Founder && len(b.rivals) < rivalsMax && !slices.Contains(b.rivals, asker.Name) {
		b.rivals = append(b.rivals, asker.Name)
	}
}

func (b *soleFounding) wasAskedBy(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.rivals, name)
}

// warnOfSoleFounder warns once if a sole founder has other members. A cluster of one node cannot outlive that node's directory.
func (n *Node[M]) warnOfSoleFounder(c *core.Configuration) {
	if !n.config.soleFounder || len(c.Members) < 2 {
		return
	}
	n.sole.warning.Do(func() {
		n.config.Server.Logger.Warn("this node is the only one of its Founders. Whenever it starts with an empty directory, it "+
			"may found a second cluster, unless Join has a fixed address of every node. To rule that out, give all nodes the "+
			"same Founders, at best three", "name", n.config.Name)
	})
}

// noteReplicaCall handles a connection from a replica to a node that has none. A replica does not say its ClusterName, so
// it may belong to another deployment. If it is of this one, its node will get in touch too. Only a sole founder without a
// ClusterName takes the call for proof.
func (n *Node[M]) noteReplicaCall() {
	if n.config.soleFounder && n.config.ClusterName == "" {
		n.noteCluster(witness{description: "a replica that has dialed it"})
		return
	}
	n.replicaCalled.Store(true)
}

// hasWaitedForMembers reports whether a sole founder has been reachable for foundingWait, without a call from a replica.
func (n *Node[M]) hasWaitedForMembers() bool {
	if !n.config.soleFounder {
		return false
	}

	b := &n.sole
	called := n.replicaCalled.Swap(false)
	if called {
		n.explain(errors.New("a replica of an existing cluster dials this node's address"))
		b.quietSince = time.Now()
	}
	if b.quietSince.IsZero() && n.reachesItself() {
		b.quietSince = time.Now()
	}
	return !b.quietSince.IsZero() && time.Since(b.quietSince) >= foundingWait
}

// reachesItself reports whether the node answers at its address. A shared port, for example, may not be served yet.
func (n *Node[M]) reachesItself() bool {
	answer, err := n.ask(n.ctx, n.config.Server.Address)
	if err == nil && answer.Process != n.process {
		err = fmt.Errorf("%q answers there", answer.Name)
	}
	if err != nil {
		n.explain(fmt.Errorf("it cannot reach itself at %q: %w", peerAddress(n.config.Server.Address), err))
	}
	return err == nil
}

// maybeFoundAlone founds a cluster if the node has waited for members, and a round in which no node had a cluster permits it.
func (n *Node[M]) maybeFoundAlone(self *message, r *round, waited bool) {
	for _, a := range r.answers {
		err := n.checkRival(self, a.message)
		if err != nil {
			n.explain(err)
			return
		}
	}
	if r.failure != nil {
		n.explain(r.failure)
		return
	}
	if waited && !n.replicaCalled.Load() {
		n.found(nil)
	}
}

// checkRival returns an error if self must leave the founding to other, which has no cluster either.
func (n *Node[M]) checkRival(self, other *message) error {
	switch {
	case other.FoundersHash != 0:
		return fmt.Errorf("%q at %q is one of several Founders; give this node the same list", other.Name, other.Address)
	case !other.Founder:
		return nil
	case self.Imports || other.Imports: // the choice of a state must not depend on the names
		return fmt.Errorf("%q at %q is a sole founder too; give all nodes the same Founders, and set Import only on the node with "+
			"the newest state, which must be the first of them", other.Name, other.Address)
	case other.Name <= self.Name:
		return fmt.Errorf("%q at %q may found the cluster", other.Name, other.Address)
	case !n.sole.wasAskedBy(other.Name): // it does not know of this node, so it does not wait for the lower name
		return fmt.Errorf("%q at %q may found the cluster, because its Join has not led to this node", other.Name, other.Address)
	}
	return nil
}

// checkRecall stops the node, also for later starts, if an invitation shows that it has founded a second cluster. The
// caller has the turn.
//
// The node has founded its cluster since Start, and another cluster's leader expects a member with its name at its address.
// So the node was that member, and has lost its disk. Once other nodes have joined it, only an operator can choose.
func (n *Node[M]) checkRecall(ctx context.Context, leader *message) error {
	r := n.running()
	if r == nil || !n.sole.founded.Load() || leader.Recalls != n.config.Name || leader.Cluster == r.Cluster() {
		return nil
	}
	status, err := r.Status(ctx)
	if err != nil {
		return err
	}
	if status.Configuration.HighestID() > 1 {
		return nil
	}

	path := r.record.path(n.config.Server.Dir, secondName)
	why := fmt.Sprintf("the leader %q at %q has recalled this node", leader.Name, peerAddress(leader.Address))
	err = errors.Join(errSecondCluster(path, why), osfs.ReplaceFile(path, []byte(why)))
	n.stop(err)
	return err
}

// checkNotSecond returns an error if checkRecall has stopped the replica.
func (r record) checkNotSecond(dir string) error {
	path := r.path(dir, secondName)
	why, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return errSecondCluster(path, string(why))
}

func errSecondCluster(path, why string) error {
	return refuseDir("this node has founded a second cluster, but is a member of an older one: %s. The older one "+
		"lacks the writes that this node has acknowledged since. Empty the node's directory to let it return, and give all nodes "+
		"the same three Founders. To run the second cluster nevertheless, delete %s", why, path)
}
