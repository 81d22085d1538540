package serversim

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// brokenPart breaks one part of one member until the step ends, in a cluster that nothing else disturbs. Three things must
// hold, whatever the part is. The others go on, also beyond the memory of their logs. The member does not retry in a tight
// loop. And as long as it reports that it is healthy, it can stand in for any minority.
func (s *Step) brokenPart() {
	w, n := s.world, s.Node
	healthy := Without(s.set.Members(), n)
	if len(healthy) < 2 || s.replica() == nil {
		return
	}
	began := w.Now()
	defer func() {
		w.locked(func() { w.health.noteEnd(began, w.Now()) })
		if w.Context().Err() == nil {
			w.deployment.AwaitRecovery()
		}
	}()
	delay := unfitTime + UnfitDelay(w.Context(), s.replica().Server)

	defer w.injector.Begin(hardware.Failure{
		Disk:   n.CurrentDisk(),
		Volume: s.volume(),
		Err:    ByForm(s, map[string]syscall.Errno{"failing": syscall.EIO, "full": syscall.ENOSPC, "hung": 0}),
		Extent: hardware.WholeVolume,
		Odds:   1,
	})()

	heal := func() {}
	if s.Is("lagging") {
		heal = w.strand(n)
	}

	write := func(ctx context.Context, bytes int) error {
		r := s.set.ReplicaAt(AnyOf(w, healthy))
		if r == nil {
			return errors.New("a healthy member is down")
		}
		if err := s.set.Fill(ctx, r, bytes); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return Delayed(err, delay)
		}
		return nil
	}
	for range ByForm(s, map[string]int{"few-writes": 1, "lagging": 2, "full-log": fillEntries}) {
		w.Await(fmt.Sprint("a write while a part of ", n, " is broken"), func(ctx context.Context) error {
			return write(ctx, fillBytes)
		})
	}
	if s.Is("lagging") {
		Sleep(w.Context(), reconnectTime) // the leader stops keeping entries for it
		for _, other := range healthy {
			s.set.ReplicaAt(other).Attempt((*Replica).TakeSnapshot)
		}
		heal()
		Sleep(w.Context(), time.Second)
	}
	n.checkRetries()

	lost := w.minority(healthy)
	w.Logf("%v lose power", lost)
	for _, other := range lost {
		defer other.Down(PowerOff)()
	}
	healthy = Without(healthy, lost...)
	w.Await(fmt.Sprint("a write that needs ", n, ", which reports no problem,"), func(ctx context.Context) error {
		if r := s.replica(); r == nil || s.set.ReportsProblem(ctx, r) {
			return nil
		}
		return write(ctx, 1)
	})
}

// unfitTime is how long package fitness lets an operation on a snapshot hang.
const unfitTime = 10 * time.Second

func (*Cluster) ReportsProblem(ctx context.Context, r *Replica) bool {
	st, err := r.Server.Status(ctx)
	return err != nil || st.Unfit != "" || st.Disk.Full
}

// retriesMax is how many file operations of one replica may fail in each of two consecutive seconds.
const retriesMax = 30

// checkRetries reports a violation if the node's process retries failing file operations without backing off.
func (n *Node) checkRetries() {
	w, p := n.cluster.world, n.latest()
	var counts [2]int
	for i := range counts {
		before := p.System.Errors()
		Sleep(w.Context(), time.Second)
		counts[i] = p.System.Errors() - before
	}

	w.Logf("%v file operations of %v fail per second", counts, p)
	if min(counts[0], counts[1]) > retriesMax*len(w.deployment.Sets()) && p.Alive() {
		w.Fail(plan.Backoff, fmt.Sprintf("in two consecutive seconds, %v file operations of %v have failed", counts, p))
	}
}
