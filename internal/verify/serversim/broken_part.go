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
	watching, stop := context.WithCancel(w.Context())
	defer stop()
	w.Go(func() { n.monitorRetries(watching) })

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
	for range byForm(s, map[string]int{"few-writes": 1, "full-log": fillEntries}) {
		w.await(fmt.Sprint("a write while a part of ", n, " is broken"), func(ctx context.Context) error {
			return write(ctx, fillBytes)
		})
	}
	Sleep(w.Context(), 2*time.Second) // for monitorRetries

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

// retriesMax is how many file operations of one replica may fail in a second. Polling for space, and restarts by the
// supervisor, stay well below it.
const retriesMax = 200

// monitorRetries reports a violation if the node retries failing file operations without backing off.
func (n *node) monitorRetries(ctx context.Context) {
	w, disk := n.cluster.world, n.currentDisk()
	for before := disk.Errors(); Sleep(ctx, time.Second); before = disk.Errors() {
		if count := disk.Errors() - before; count > retriesMax*len(w.deployment.sets()) {
			w.Fail(plan.Backoff, fmt.Sprintf("%d file operations of %v have failed within a second", count, n))
		}
	}
}
