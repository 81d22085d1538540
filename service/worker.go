package service

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/worker"
)

// Worker adds a function that runs on one replica at a time, for side effects such as sending mail. It runs on the
// leader, from three seconds after its election. Its context is done when the replica has lost the leadership, has not
// reached a quorum for two seconds, or is stopping.
//
// work must return within a second after that. Two calls then never overlap, unless a process or machine is paused. Even
// so, a replica can crash between a side effect and the command that records it, so the next worker may repeat one.
//
// If work returns or panics before its context is done, it is called again after a pause of one to ten seconds. Errors
// and panics are logged and counted under the name. A shutdown waits up to five seconds for work, during which
// [Replica.Client] still runs commands and queries.
//
// Worker panics if the name is invalid or taken, or if Setup has returned.
func (r *Replica) Worker(name string, work func(ctx context.Context) error) {
	select {
	case <-r.setUp:
		panic("service: call Worker from Setup")
	default:
	}
	if !validName.MatchString(name) || r.workers[name] != nil {
		panic(fmt.Sprintf("service: the name of the worker %q must be unique, and %s", name, nameRule))
	}
	r.workers[name] = work
}

// startWorkers supervises the workers until ctx is done.
func (r *Replica) startWorkers(ctx context.Context) {
	for _, name := range slices.Sorted(maps.Keys(r.workers)) {
		w := &worker.Worker{Replica: r.node.Server, Work: r.workers[name], Logger: r.node.Logger.With("worker", name)}

		labels := prometheus.Labels{"worker": name}
		r.metrics.Registry.MustRegister(
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name:        "seaworthy_worker_running",
				Help:        "1 while this replica runs the worker.",
				ConstLabels: labels,
			}, func() float64 { return float64(w.Running.Load()) }),
			prometheus.NewCounterFunc(prometheus.CounterOpts{
				Name:        "seaworthy_worker_failures_total",
				Help:        "Errors and panics of the worker.",
				ConstLabels: labels,
			}, func() float64 { return float64(w.Failures.Load()) }),
		)

		r.tasks.TryAcquire(1) // it cannot fail before a shutdown
		go func() {
			defer r.tasks.Release(1)
			w.Run(ctx)
		}()
	}
}
