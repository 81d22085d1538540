package backpressure

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func meterOf(cost time.Duration) *Meter {
	m := new(Meter)
	for range 10 {
		m.NoteApplied(100, 100*cost)
	}
	return m
}

// fill takes slots until one would have to wait.
func fill(t *testing.T, w *Window) (slots []Slot) {
	for {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		slot, err := w.Enter(ctx, 1)
		if err != nil {
			return slots
		}
		slots = append(slots, slot)
	}
}

func TestSizeOfAWindow(t *testing.T) {
	distant := meterOf(5 * time.Millisecond)
	distant.SetRoundTrip(50 * time.Millisecond)
	for name, c := range map[string]struct {
		meter *Meter
		want  int
	}{
		"nothing measured":   {new(Meter), firstWindow},
		"fast commands":      {meterOf(time.Microsecond), idleWindow},
		"slow commands":      {meterOf(5 * time.Millisecond), 50},
		"a distant quorum":   {distant, 90},
		"very slow commands": {meterOf(time.Minute), windowMin},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := len(fill(t, NewWindow(c.meter, 1, nil))); got < c.want-1 || got > c.want { // the average is rounded
				t.Errorf("%s: %d slots, want %d", name, got, c.want)
			}
		})
	}
}

func TestWindowGrowsWithPromptAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(meterOf(time.Microsecond), 1, nil)
		var sizes []int
		for _, latency := range []time.Duration{0, 0, 0, 3 * promptTime, 0} {
			slots := fill(t, w)
			sizes = append(sizes, len(slots)/idleWindow)
			time.Sleep(latency)
			for i := range slots {
				slots[i].Release(true)
			}
		}
		if want := []int{1, 2, 4, 7, 1}; !slices.Equal(sizes, want) || w.InUse() { // 7: the meter has seen 1,000 commands
			t.Errorf("its sizes are %v times the idle one, want %v", sizes, want)
		}
	})
}

func TestWaitingIsBoundedAndEndsWithTheLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		w := NewWindow(new(Meter), 100, ended)
		fill(t, w)
		errs := make(chan error)
		for range 3 {
			go func() {
				_, err := w.Enter(t.Context(), 50)
				errs <- err
			}()
		}
		if err := <-errs; err != ErrFull {
			t.Errorf("beyond the bound: %v", err)
		}

		close(ended)
		if first, second := <-errs, <-errs; first != ErrEnded || second != ErrEnded || w.waitingBytes != 0 {
			t.Errorf("after the end: %v and %v, with %d bytes waiting", first, second, w.waitingBytes)
		}
	})
}

// The disks become slow and recover, and the state machine stays fast.
func TestSlowDisksAreNoOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(meterOf(time.Microsecond), 1<<20, nil)
		offer := func(latency time.Duration) int32 {
			var failed atomic.Int32
			var calls sync.WaitGroup
			for range 500 {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					slot, err := w.Enter(ctx, 1)
					if err == nil {
						time.Sleep(latency)
						slot.Release(true)
					}
					if ctx.Err() != nil {
						failed.Add(1)
					}
				})
				time.Sleep(20 * time.Millisecond)
			}
			calls.Wait()
			return failed.Load()
		}

		for _, latency := range []time.Duration{30 * time.Millisecond, 400 * time.Millisecond, 30 * time.Millisecond} {
			failed := offer(latency)
			if failed > 50 { // a second's worth, while the window learns the new latency
				t.Errorf("at a latency of %v, %d of 500 calls have failed", latency, failed)
			}
		}
	})
}
