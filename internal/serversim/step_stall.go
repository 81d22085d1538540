package serversim

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// One slow party must harm only itself. So a party of one process stalls, and does not resume while the others are checked.
// The checks are the same for every party. A stall is no fault: it is not in the record of damage, and extends no bound.

// stallParty stalls a party while its process serves and stops, and again while the next process is needed for a quorum.
func (s *Step) stallParty() {
	w := s.world
	if w.hasUserWorkload() { // its calls may be slow by themselves
		return
	}

	s.whileStalled(func(r *Replica) {
		r.serveBesideStall()
		r.Process.restartUnderLoad()
	})
	s.whileStalled(func(*Replica) { s.failOver() })
	if w.Context().Err() == nil {
		w.deployment.AwaitRecovery()
	}
}

// whileStalled waits until the faults have no more effects, and runs check while the step's party is stalled.
func (s *Step) whileStalled(check func(*Replica)) {
	w := s.world
	if !w.awaitNormal() {
		return
	}
	r := s.replica()
	if r == nil { // a host has moved the replica
		return
	}

	stalled, resume := context.WithCancel(w.Context())
	defer resume()
	load, hasClients := w.workload.(Stallable)
	switch {
	case s.Is("subscriber"):
		r.stallSubscriber(stalled)
	case s.Is("log-handler") || !hasClients:
		r.Process.logStall.Store(&stalled)
	default:
		s.stallClient(stalled, load, r.Process)
	}
	w.Logf("a party of %v has stalled", r)
	check(r)
}

// stallSubscriber subscribes to the replica's events, and causes more of them than the channel holds.
func (r *Replica) stallSubscriber(stalled context.Context) {
	events := r.Server.Events(stalled)
	for range cap(events) + 1 {
		r.writeOnce()
		r.mustSucceed("a snapshot", r.TakeSnapshot)
	}
}

// stallingLog is a log handler that blocks while its process has a logStall. It holds no mutex meanwhile, which would stop the
// clock of an ordinary bubble.
type stallingLog struct {
	slog.Handler
	p *Process
}

func (l stallingLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return stallingLog{l.Handler.WithAttrs(attrs), l.p}
}

func (l stallingLog) WithGroup(name string) slog.Handler {
	return stallingLog{l.Handler.WithGroup(name), l.p}
}

func (l stallingLog) Handle(ctx context.Context, r slog.Record) error {
	if stalled := l.p.logStall.Load(); stalled != nil {
		select {
		case <-(*stalled).Done():
		case <-l.p.Dead.Done():
		}
	}
	return l.Handler.Handle(ctx, r)
}

// serveBesideStall requires the replica to serve as it does in calm: requests of each protocol, and a stream of their changes.
func (r *Replica) serveBesideStall() {
	w, p := r.world, r.Process
	if load, ok := w.workload.(Stallable); ok {
		stream := p.follow(load.Reads(p.Cluster).Stream)
		defer stream.close()
		for _, write := range load.Writers(p) {
			for range largeWrites {
				r.mustSucceed("a large write, and its change on a stream,", func(ctx context.Context) error {
					// The sizes vary, so that a stalled connection can fill up at any point of an event.
					index, err := write(ctx, largeWriteBytes+w.IntN(largeWriteBytes))
					if err != nil {
						return err
					}
					return stream.await(ctx, index)
				})
			}
		}
	}
	r.mustSucceed("a request", func(ctx context.Context) error { return r.Set.Probe(ctx, r) })
}

// busyWriters is the number of clients of each protocol with which some write is at every stage of its way.
const busyWriters = 4

// restartUnderLoad stops the process gracefully while clients of each protocol write without a pause.
func (p *Process) restartUnderLoad() {
	w := p.world
	defer w.disturb(p.Slot)()

	var writers sync.WaitGroup
	if load, ok := w.workload.(Stallable); ok {
		for range busyWriters {
			for _, write := range load.Writers(p) {
				writers.Go(func() { p.keepWriting(write) })
			}
			Sleep(w.Context(), w.CommitTime()/busyWriters)
		}
	}
	Sleep(w.Context(), w.CommitTime())

	start := p.Node.Down(ShutDown)
	writers.Wait() // they must not reach the next process
	start()
}

func (p *Process) keepWriting(write Writer) {
	w := p.world
	for p.Alive() && w.Context().Err() == nil {
		w.Bounded("a write during a graceful stop", calmTimeout, func(ctx context.Context) {
			if _, err := write(ctx, 0); err != nil {
				Sleep(ctx, RestartDelay)
			}
		})
	}
}

// failOver restarts another member, and then takes a minority away. The step's replica must complete the quorum.
func (s *Step) failOver() {
	w := s.world
	others := Without(s.set.Members(), s.Node)
	if len(others) < 2 {
		return
	}

	s.Then(plan.Restart, AnyOf(w, others), s.For)
	if !w.awaitNormal() {
		return
	}

	lost := w.minority(others)
	w.Logf("%v lose power", lost)
	for _, n := range lost {
		defer w.Impair(n.Slot)()
		defer n.Down(PowerOff)()
	}

	began := w.Now()
	for _, n := range Without(s.set.Members(), lost...) {
		for err := w.probeIn(s.set, n); err != nil && Sleep(w.Context(), RestartDelay); err = w.probeIn(s.set, n) {
			if w.Now()-began > w.availabilityBound() {
				w.Fail(plan.Availability, fmt.Sprintf("%v has served no request since %.3f s, although only %v are down: %v",
					n, began.Seconds(), lost, err))
			}
		}
	}
}
