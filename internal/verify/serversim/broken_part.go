package serversim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// brokenPart breaks one part of one member until the step ends, in a cluster that nothing else disturbs. Three things must
// hold, whatever the part is. The others go on, also beyond the memory of their logs. The member does not retry in a tight
// loop. And as long as it reports that it is healthy, it can stand in for any minority.
func (s *step) brokenPart() {
	w, n := s.world, s.node
	healthy := without(s.set.members(), n)
	if len(healthy) < 2 || s.replica() == nil {
		return
	}
	began := w.Now()
	defer func() {
		w.locked(func() { w.health.noteEnd(began, w.Now()) })
		if w.Context().Err() == nil {
			w.deployment.awaitRecovery()
		}
	}()
	delay := unfitTime + unfitDelay(w.Context(), s.replica().Server)

	defer w.injector.Begin(hardware.Failure{
		Disk:   n.currentDisk(),
		Volume: s.volume(),
		Err:    byForm(s, map[string]syscall.Errno{"failing": syscall.EIO, "full": syscall.ENOSPC, "hung": 0}),
		Extent: hardware.WholeVolume,
		Odds:   1,
	})()

	heal := func() {}
	if s.is("lagging") {
		heal = w.isolate(n)
		w.Network.BlackHole(s.site())
	}

	write := func(ctx context.Context, bytes int) error {
		r := s.set.replicaAt(anyOf(w, healthy))
		if r == nil {
			return errors.New("a healthy member is down")
		}
		if err := s.set.fill(ctx, r, bytes); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return delayedError{err, delay}
		}
		return nil
	}
	for range byForm(s, map[string]int{"few-writes": 1, "lagging": 2, "full-log": fillEntries}) {
		w.await(fmt.Sprint("a write while a part of ", n, " is broken"), func(ctx context.Context) error {
			return write(ctx, fillBytes)
		})
	}
	if s.is("lagging") {
		Sleep(w.Context(), reconnectTime) // the leader stops keeping entries for it
		for _, other := range healthy {
			s.set.replicaAt(other).attempt((*Replica).takeSnapshot)
		}
		heal()
		Sleep(w.Context(), time.Second)
	}
	n.checkRetries()

	lost := w.minority(healthy)
	w.Logf("%v lose power", lost)
	for _, other := range lost {
		defer other.down(powerOff)()
	}
	healthy = without(healthy, lost...)
	w.await(fmt.Sprint("a write that needs ", n, ", which reports no problem,"), func(ctx context.Context) error {
		if r := s.replica(); r == nil || r.reportsProblem(ctx) {
			return nil
		}
		return write(ctx, 1)
	})
}

// unfitTime is how long package fitness lets an operation on a snapshot hang.
const unfitTime = 10 * time.Second

// reportsProblem reports whether an operator who reads the status of the replica, or of its host, sees a problem.
func (r *Replica) reportsProblem(ctx context.Context) bool {
	if r.hosted() {
		return slices.ContainsFunc(r.process.host.Load().Status(ctx).Attention, func(p multiraft.Problem) bool {
			return p.Kind != "no_leader" && p.Kind != "member_down" // the loss of the others causes these
		})
	}
	st, err := r.Server.Status(ctx)
	return err != nil || st.Unfit != "" || st.Disk.Full
}

// retriesMax is how many file operations of one replica may fail in each of two consecutive seconds.
const retriesMax = 30

// checkRetries reports a violation if the node's process retries failing file operations without backing off.
func (n *node) checkRetries() {
	w, p := n.cluster.world, n.latest()
	var counts [2]int
	for i := range counts {
		before := p.system.Errors()
		Sleep(w.Context(), time.Second)
		counts[i] = p.system.Errors() - before
	}

	w.Logf("%v file operations of %v fail per second", counts, p)
	if min(counts[0], counts[1]) > retriesMax*len(w.deployment.sets()) && p.Alive() {
		w.Fail(plan.Backoff, fmt.Sprintf("in two consecutive seconds, %v file operations of %v have failed", counts, p))
	}
}
