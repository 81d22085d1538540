package short

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// In a run with wipes, the steps begin together with the founding, and a founder that has lost its disk restarts with its old
// settings. One founder always keeps its disk. The cluster may stop permanently, but it must never answer without a write that
// it has acknowledged.

// secondFoundingTime is long enough for empty founders to give up on a silent one, and to elect a leader.
const secondFoundingTime = 2*time.Second + 5*election

// keeper returns the founder that is never wiped.
func (r *run) keeper() *node { return r.nodes[r.plan.Seed%uint64(r.plan.Replicas)] }

// wipe erases the disk of a node, or that of another if it is the keeper. The node stays down at least until release is called.
func (r *run) wipe(n *node) (release func()) {
	if n == r.keeper() {
		n = r.otherThan(n)
	}
	founded := len(r.acknowledged(func(c *call) bool { return c.word != "" })) > 0
	release = n.down(true)
	n.disk.Wipe()
	n.wiped.Store(true)
	if !founded {
		r.foundingWiped.Store(true)
	}
	r.Logf("the disk of %v is wiped", n)

	// The keeper would refuse the node, so half of them return only in its absence.
	if oneIn(2) {
		r.locked(func() { r.lateReturns = append(r.lateReturns, release) })
		return func() {}
	}
	return release
}

// finishWipes gives the wiped founders a chance to found a second cluster, and then judges the history.
func (r *run) finishWipes() {
	r.awaitClients()

	r.Logf("%v goes down, and the others are on their own", r.keeper())
	release := r.keeper().down(false)
	r.Network.ExpireHalfOpen()
	for _, start := range r.lateReturns {
		start()
	}
	r.sleep(secondFoundingTime)
	for _, n := range r.started() {
		r.tryValue(n)
	}
	release()

	v := checkNoLoss(r.acknowledged(func(*call) bool { return true }))
	if v == nil && r.mustServe() {
		final := r.awaitValue(r.keeper()).value
		r.locked(func() { v = judge(final, r.calls, nil) })
	}
	if v != nil && r.Context().Err() == nil {
		r.Fail(v.property, v.detail)
	}
}

// tryValue adds a linearizable read at a node to the history, whether or not it succeeds.
func (r *run) tryValue(n *node) {
	ctx, cancel := context.WithTimeout(r.Context(), election)
	defer cancel()
	c := r.begin(fmt.Sprint("a read at ", n))
	r.endWith(c, n.call(func(p *process) (err error) {
		c.value, err = r.protocol.value(ctx, p)
		return err
	}))
}

// mustServe reports whether the cluster has to survive its wipes.
func (r *run) mustServe() bool {
	// The others may know the founder's first directory, and then refuse its second. The founding has to begin again.
	if r.foundingWiped.Load() {
		return false
	}
	intact := slices.DeleteFunc(slices.Clone(r.started()), func(n *node) bool { return n.wiped.Load() })
	return len(intact) > r.plan.Replicas/2
}

// checkNoLoss requires that each read has all writes that were acknowledged before it began. Unlike judge, it needs no last value.
func checkNoLoss(acknowledged []*call) *violation {
	for _, read := range acknowledged {
		for _, write := range acknowledged {
			precedes := read.word == "" && write.word != "" && write.ended < read.began
			if precedes && !strings.Contains(read.value, write.word) {
				return violated(plan.NoLoss, "a read lacks an acknowledged write\n%v\n%v", write, read)
			}
		}
	}
	return nil
}
