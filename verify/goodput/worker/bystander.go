package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

const (
	// The bystander calls once in bystanderInterval, but uses at most bystanderShare of the capacity.
	bystanderInterval = 230 * time.Millisecond
	bystanderShare    = 0.05
	// stopTimeout is the time for a graceful stop, and pauseLimit the longest pause that is measured.
	stopTimeout = 5 * time.Second
	pauseLimit  = time.Minute
)

// submit makes one small write, which differs from all others.
func (l *load) submit(at int, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	command := kv.Command{Op: kv.OpPut, Key: []byte("b"), Value: fmt.Append(nil, l.now())}
	_, err := l.server(at).Submit(ctx, kv.AppendCommand(nil, &command))
	return err
}

// standBy runs the bystander for as long as the load.
func (l *load) standBy() {
	var calls sync.WaitGroup
	interval := max(bystanderInterval, time.Duration(float64(time.Second)/(bystanderShare*l.point.Capacity())))
	for next := time.Duration(0); next < end; next += interval {
		time.Sleep(next - l.now())
		calls.Go(l.countBystander)
	}
	calls.Wait()
}

func (l *load) countBystander() {
	p, began := l.point, l.now()
	at := p.Replicas
	if int(l.leader.Load()) == at { // the load has followed the leader here
		at--
	}

	err := l.submit(at, p.BystanderTimeout)
	if err != nil {
		l.logger.Info("the bystander is not served", "began", began, "after", l.now(), "error", err)
	}
	l.countAbandoned(err, began, p.BystanderTimeout)
	l.count(func(o *goodput.Outcome) {
		o.BystanderCalls++
		if err == nil {
			o.BystanderServed++
		}
		if err == nil && measured(l.now()) && !p.Narrow { // it has used as much capacity as any other write
			o.Completed++
		}
	})
}

// stopLeader shuts the leader down, and writes at another replica until a write that began afterwards has succeeded.
func (l *load) stopLeader() {
	at := l.point.Replicas
	leader := max(int(l.status(at).Leader), 1)
	if leader == at {
		at--
	}

	l.logger.Info("the leader stops", "leader", leader, "after", l.now())
	var stopped atomic.Bool
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		_ = l.server(leader).Shutdown(ctx) // a failure shows as a pause
		stopped.Store(true)
	}()

	var pause time.Duration
	for served, resumed := l.now(), false; !resumed && pause < pauseLimit; time.Sleep(50 * time.Millisecond) {
		afterStop := stopped.Load()
		err := l.submit(at, pauseLimit)
		pause = max(pause, l.now()-served)
		if err == nil {
			served = l.now()
			resumed = afterStop
		}
	}
	l.count(func(o *goodput.Outcome) {
		o.Stopped = leader
		o.Pause = pause
	})
}
