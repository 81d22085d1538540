package serversim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

const (
	// settledFor is how long a cluster must have had one leader before overload is judged. Dead connections have been
	// replaced by then.
	settledFor = 3 * time.Second
	// replacementBound is how long a leader may keep leading after its disk alone has stalled.
	replacementBound = 5 * time.Second
)

// overload stops all disks or all processes, several times. In most forms it first waits until nothing else disturbs
// the cluster, and then checks that the leader is kept, and that it is replaced once only its own disk stalls.
func (s *Step) overload() {
	c := s.cluster
	w := c.world
	if s.Is("amid-faults") {
		s.stopAll()
		return
	}
	w.awaitLastFault()
	// A leader whose snapshot fails while its log is full would be right to transfer leadership.
	w.calmNeeded.Add(1)
	defer w.calmNeeded.Add(-1)
	if !w.Await("convergence", c.Converged) {
		return
	}
	leader, term := c.agreedLeader()
	Sleep(w.Context(), settledFor)
	if _, now := c.agreedLeader(); leader == nil || now != term {
		return
	}
	var writers sync.WaitGroup
	defer writers.Wait()
	writing, stop := context.WithCancel(w.Context())
	defer stop()
	writers.Go(func() { // without new entries, no leader notices that its disk has stalled
		for p := leader.serving(); p != nil && Sleep(writing, 80*time.Millisecond); {
			writers.Go(p.writeOnce)
		}
	})
	s.stopAll()
	if _, now := c.agreedLeader(); now != term && w.Context().Err() == nil {
		w.Fail(plan.StableLeadership, fmt.Sprintf("%v has lost term %d, although all members were equally slow", leader, term))
	}
	if !s.Is("then-leader-alone") || len(c.Members()) < 3 {
		return
	}
	if _, writes := w.workload.(Store); !writes {
		return // a user's workload may only read for a while, and a leader then does not notice its disk
	}
	defer w.Impair(leader.Slot)()
	defer leader.CurrentDisk().Begin(hardware.Stalled)()
	for began := w.Now(); Sleep(w.Context(), RestartDelay) && c.target(plan.Leader) == leader; {
		if w.Now()-began > replacementBound {
			w.Fail(plan.StableLeadership, fmt.Sprintf("%v still leads, although only its disk has stalled", leader))
		}
	}
}

// stopAll stalls the disks of all members, or freezes their processes. They resume one by one.
func (s *Step) stopAll() {
	c := s.cluster
	w := c.world
	defer w.ImpairAll()()
	for range 2 {
		var all []func()
		for _, n := range c.Members() {
			if p := n.latest(); s.Is("processes") && p != nil && Exact {
				all = append(all, p.execution.freeze())
			} else {
				all = append(all, n.CurrentDisk().Begin(hardware.Stalled))
			}
		}
		Sleep(w.Context(), min(300*time.Millisecond+s.For/2, 1500*time.Millisecond))
		w.NewRandom().Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, resume := range all {
			resume()
			Sleep(w.Context(), time.Duration(w.IntN(15))*time.Millisecond)
		}
		Sleep(w.Context(), time.Duration(300+w.IntN(400))*time.Millisecond)
	}
}

// agreedLeader returns the leader that all members follow, and its term, or nil and zero.
func (c *Cluster) agreedLeader() (leader *Node, term core.Term) {
	leader = c.target(plan.Leader)
	for _, n := range c.Members() {
		p := n.serving()
		if p == nil || p.Quarantined() {
			return nil, 0
		}
		st, err := p.Server.Status(c.world.Context())
		if err != nil || st.Leader != leader.id || (term != 0 && st.Term != term) {
			return nil, 0
		}
		term = st.Term
	}
	return leader, term
}
