package serviceload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// returnTime is how long a worker may take to return after its context is done.
const returnTime = time.Second

// handoverTime is how long a new leader waits before it starts the worker. Replica.Worker promises exclusion unless a process
// is paused, and only a pause within that time can cause an overlap.
const handoverTime = 3 * time.Second

// work is the service's worker. It checks that it is the only one, and sometimes fails or is slow to return.
func (t *tap) work(ctx context.Context) error {
	l := t.load
	l.beginWork(t.process)
	defer l.endWork(t.process)

	random := l.world.NewRandom()
	if random.IntN(4) == 0 && serversim.Sleep(ctx, time.Second) {
		return errors.New("the worker was asked to fail")
	}

	<-ctx.Done()
	serversim.Sleep(t.process.Running(), time.Duration(random.Int64N(int64(returnTime))))
	return ctx.Err()
}

func (l *workload) beginWork(p *serversim.Process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, other := range l.workingIn(p.Cluster) {
		if p.Alive() && !p.PausedWithin(handoverTime) && !other.PausedWithin(handoverTime) {
			l.world.Fail(plan.MutualExclusion, fmt.Sprintf("%v has started the worker while %v runs it", p, other))
		}
	}
	l.working = append(l.working, p)
}

func (l *workload) endWork(p *serversim.Process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.working = slices.DeleteFunc(l.working, func(other *serversim.Process) bool { return other == p })
}

// workingIn returns the live processes of a cluster that run the worker. The caller holds the lock.
func (l *workload) workingIn(c *serversim.Cluster) (all []*serversim.Process) {
	for _, p := range l.working {
		if p.Cluster == c && p.Alive() {
			all = append(all, p)
		}
	}
	return all
}
