package serversim

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// In a plan with the step wipe-founder, the steps begin together with the founding, and a founder that has lost its disk
// restarts with its old settings. One founder always keeps its disk. The cluster may stop permanently, but it must never
// answer without a write that it has acknowledged.

// wipes records the founders that have lost their disks. The world's lock guards it.
type wipes struct {
	nodes []*Node
	// early is set if a disk was wiped before the first write was acknowledged.
	early bool
	// lateReturns restart the wiped founders that wait for the keeper's absence.
	lateReturns []func()
}

// keeper returns the founder that is never wiped.
func (c *Cluster) keeper() *Node {
	founders := c.Members()
	return founders[c.world.Plan.Seed%uint64(len(founders))]
}

func (s *Step) wipeFounder() {
	w, c, n := s.world, s.cluster, s.Node
	if len(c.Members()) == 1 {
		return
	}
	if n == c.keeper() {
		n = AnyOf(w, c.others(n))
	}

	release := n.Down(PowerOff)
	n.wipe()
	late := w.IntN(2) == 0 // the keeper would refuse the founder, so half of them return only in its absence
	w.locked(func() {
		w.wipes.nodes = append(w.wipes.nodes, n)
		w.wipes.early = w.wipes.early || w.replied[c.Name] == 0
		if late {
			w.wipes.lateReturns = append(w.wipes.lateReturns, release)
		}
	})
	s.last()
	if !late {
		release()
	}
}

// probeInVolleys takes the place of the workload's clients, which need a cluster that serves.
func (c *Cluster) probeInVolleys(ctx context.Context) {
	w := c.world
	w.Volleys(ctx, func(*rand.Rand) { c.probeOnce(AnyOf(w, c.Members()), AttemptTimeout) })
}

// founderPatience is how long an empty founder tries a silent one.
const founderPatience = 2 * time.Second

// outlastWipes gives the wiped founders a chance to found a second cluster. If the first has to survive its wipes, the
// operator then removes them. It reports whether that is so.
func (c *Cluster) outlastWipes() (survives bool) {
	w, keeper := c.world, c.keeper()
	var wiped wipes
	w.locked(func() { wiped = w.wipes })

	w.Logf("%v goes down, and the others are on their own", keeper)
	release := keeper.Down(Kill)
	w.Network.ExpireHalfOpen()
	for _, start := range wiped.lateReturns {
		start()
	}
	Sleep(w.Context(), founderPatience+5*w.Plan.ElectionTimeout())
	for _, n := range c.Members() {
		c.probeOnce(n, 3*w.Plan.ElectionTimeout())
	}
	release()

	// After an early wipe, the others may know a founder's first directory, and refuse its second. The founding has to begin again.
	founders := c.Members()
	intact := Without(founders, wiped.nodes...)
	if wiped.early || len(intact) <= len(founders)/2 {
		return false
	}

	w.locked(func() { c.nodes = slices.Clone(intact) })
	for _, n := range Without(founders, intact...) {
		n.retire(Kill)
		c.change(confchange.Remove, core.Member{ID: n.id})
	}
	return true
}
