//go:build unix

package nemesis

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// systemFaults are the additional faults of Unix.
var systemFaults = append([]fault{
	{name: "pause", description: "a process is paused for a while, as on an overloaded machine",
		longest: 10 * time.Second, begin: func(r *run, i int) (activeFault, error) {
			b := activeFault{what: "stopped: " + r.names([]int{i}), majority: r.sparesOne(),
				end: func() error { return r.cluster.signal(i, syscall.SIGCONT) }}
			err := r.cluster.signal(i, syscall.SIGSTOP)
			b.effective = r.probeSilence(i)
			return b, err
		}},
	{name: "restart", exclusive: true, description: "all replicas are restarted gracefully, one at a time",
		begin: func(r *run, i int) (activeFault, error) {
			before := r.cluster.pid(i)
			restarted := func() bool { return r.cluster.pid(i) != before }
			return activeFault{what: "all, one after the other", majority: true, effective: restarted}, r.restart()
		}},
}, linuxFaults...)

// silenceMin is how long a request must stay unanswered to show a pause. A replica that runs needs about a millisecond.
const silenceMin = 100 * time.Millisecond

// probeSilence sends a request to the replica at place i, and returns a function that reports whether it is overdue.
func (r *run) probeSilence(i int) func() bool {
	sent := time.Now()
	var returned atomic.Bool
	go func() {
		_ = r.callReplica(r.ctx, i, http.MethodGet, "/livez", nil) // a replica that is down refuses it, and is not paused
		returned.Store(true)
	}()
	return func() bool { return !returned.Load() && time.Since(sent) >= silenceMin }
}

// restart performs a rolling restart.
func (r *run) restart() error { return each(r.draw.Perm(r.n), r.restartOne) }

// restartOne shuts a replica down, starts it, and waits until it has caught up.
func (r *run) restartOne(i int) error {
	if err := errors.Join(r.cluster.Stop(i), r.cluster.Start(i)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, stuckTimeout)
	defer cancel()
	return r.cluster.Ready(ctx, i)
}

// Stop stops the replica at place i gracefully, with SIGTERM, and waits for it to exit.
func (c *Cluster) Stop(i int) error {
	return c.with(i, func(p *procs.Process) error { return p.Stop(syscall.SIGTERM) })
}

// signal sends a signal to the replica at place i, if it runs.
func (c *Cluster) signal(i int, s syscall.Signal) error {
	return c.with(i, func(p *procs.Process) error { return p.Signal(s) })
}
