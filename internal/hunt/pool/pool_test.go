package pool

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestOrder: results come in the order of the jobs, however long each takes.
func TestOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []uint64
		interrupted := Run(t.Context(), Options{Workers: 8, Jobs: 200}, func(n uint64) uint64 {
			time.Sleep(time.Duration(n*7919%97) * time.Millisecond)
			return 3 * n
		}, func(n, result uint64) bool {
			if result != 3*n {
				t.Errorf("job %d: %d", n, result)
			}
			got = append(got, n)
			return true
		})
		if interrupted || len(got) != 200 {
			t.Fatalf("interrupted %v, %d results", interrupted, len(got))
		}
		for i, n := range got {
			if uint64(i) != n {
				t.Fatalf("result %d is that of job %d", i, n)
			}
		}
	})
}

// After take returns false it is not called again, and Run returns even though the jobs are unlimited.
func TestTakeEndsIt(t *testing.T) {
	taken := 0
	Run(t.Context(), Options{Workers: 4, Jobs: math.MaxUint64}, func(n uint64) uint64 { return n }, func(n, _ uint64) bool {
		taken++
		return n < 20
	})
	if taken != 21 {
		t.Errorf("%d results taken, want 21", taken)
	}
}

// Without a grace period, Run waits for all started jobs.
func TestInterrupted(t *testing.T) {
	for _, c := range []struct {
		grace time.Duration
		want  int
	}{{0, 4}, {time.Second, 2}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			taken := 0
			interrupted := Run(ctx, Options{Workers: 2, Jobs: math.MaxUint64, Grace: c.grace}, func(n uint64) uint64 {
				time.Sleep(10 * time.Second)
				return n
			}, func(_, _ uint64) bool { taken++; return true })
			if !interrupted || taken != c.want {
				t.Errorf("grace %v: interrupted %v, %d results, want %d", c.grace, interrupted, taken, c.want)
			}
			time.Sleep(time.Minute) // the bubble's: until the workers are home
		})
	}
}

// TestWindowBoundsMemory: one slow job does not let the others pile up.
func TestWindowBoundsMemory(t *testing.T) {
	var begun, taken atomic.Uint64
	var release sync.Once
	gate := make(chan struct{})
	Run(t.Context(), Options{Workers: 4, Jobs: 3 * Window}, func(n uint64) uint64 {
		if n == 0 {
			<-gate
			if n := begun.Load(); n >= Window {
				t.Errorf("%d jobs begun while the first was in progress, beyond the window of %d", n, Window)
			}
		} else if begun.Add(1) == Window-1 {
			release.Do(func() { close(gate) })
		}
		return n
	}, func(_, _ uint64) bool { taken.Add(1); return true })
	if taken.Load() != 3*Window {
		t.Errorf("%d results", taken.Load())
	}
}

func TestNoJobs(t *testing.T) {
	Run(t.Context(), Options{}, func(n uint64) uint64 { return n }, func(n, _ uint64) bool {
		t.Errorf("there is a job %d", n)
		return true
	})
}
