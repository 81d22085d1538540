package worker

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server"
)

// member is a replica that may never hear of its successor.
type member struct {
	latest  *atomic.Uint64 // the cluster's term
	leads   atomic.Uint64  // the term in which it believes to lead, or zero
	latency time.Duration
}

func (m *member) elect() { m.leads.Store(m.latest.Add(1)) }

func (m *member) Status(context.Context) (s server.Status, _ error) {
	s.Term = core.Term(m.leads.Load())
	if s.Term != 0 {
		s.Role = core.RoleLeader
	}
	return s, nil
}

func (m *member) Barrier(ctx context.Context) error {
	if term := m.leads.Load(); term != 0 && term != m.latest.Load() {
		<-ctx.Done()
	}
	ctxtime.Sleep(ctx, m.latency)
	return ctx.Err()
}

func TestOneAtATime(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			ctx, stop := context.WithCancel(t.Context())
			var running atomic.Int32
			work := func(ctx context.Context) error {
				if running.Add(1) > 1 {
					t.Errorf("seed %d: two workers run", seed)
				}
				<-ctx.Done()
				time.Sleep(time.Second - 1)
				running.Add(-1)
				return ctx.Err()
			}

			var latest atomic.Uint64
			var members []*member
			var workers sync.WaitGroup
			for range 3 {
				m := &member{latest: &latest, latency: time.Duration(r.IntN(800)) * time.Millisecond}
				members = append(members, m)
				w := &Worker{Replica: m, Work: work, Logger: slog.New(slog.DiscardHandler)}
				workers.Go(func() { w.Run(ctx) })
			}

			for range 30 {
				members[r.IntN(3)].leads.Store(0)
				members[r.IntN(3)].elect()
				time.Sleep(time.Duration(r.IntN(7000)) * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			if running.Load() != 1 {
				t.Errorf("seed %d: the last leader runs no worker", seed)
			}

			stop()
			workers.Wait()
			if running.Load() != 0 {
				t.Errorf("seed %d: Run has returned before its worker", seed)
			}
		})
	}
}

func TestFailuresBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		m := &member{latest: new(atomic.Uint64)}
		m.elect()

		var pauses []float64
		last := time.Now()
		w := &Worker{Replica: m, Logger: slog.New(slog.DiscardHandler), Work: func(context.Context) error {
			pauses = append(pauses, time.Since(last).Seconds())
			last = time.Now()
			switch len(pauses) {
			case 2:
				panic("a bug")
			case 7:
				return nil
			case 8:
				stop()
			}
			return errors.New("a failure")
		}}
		w.Run(ctx)

		if want := []float64{3, 1, 2, 4, 8, 10, 10, 1}; !slices.Equal(pauses, want) || w.Failures.Load() != 6 {
			t.Errorf("%d failures with pauses of %v s, want 6 and %v", w.Failures.Load(), pauses, want)
		}
	})
}

func TestLeaseExpiresBeforeItsTimerRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLease(t.Context(), time.Now().Add(leaseTime))
		l.timer.Stop()
		time.Sleep(leaseTime)
		if l.Err() == nil {
			t.Error("the lease has outlived a pause")
		}
	})
}
