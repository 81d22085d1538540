package serversim

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// Run it with: go run ./cmd/simrun server test ./internal/serversim
func TestProcessStopsAndHasItsOwnWallClock(t *testing.T) {
	if !Exact {
		t.Skip("it needs the patched runtime")
	}
	kernel.Start(kernel.Options{Seed: 1})
	synctest.Test(t, func(t *testing.T) {
		var e execution
		var steps atomic.Int32
		var wall, elapsed time.Duration
		began := time.Now()
		go func() {
			e.goroutines.Enter()
			time.AfterFunc(2*time.Second, func() { steps.Add(1) })
			go func() {
				<-time.After(2 * time.Second)
				wall, elapsed = time.Now().Round(0).Sub(began), time.Since(began)
				steps.Add(1)
			}()
		}()
		time.Sleep(time.Second)
		thaw := e.freeze()
		e.goroutines.SetWallClock(-time.Hour)
		time.Sleep(9 * time.Second)
		if steps.Load() != 0 {
			t.Errorf("the frozen process has made %d steps", steps.Load())
		}
		thaw()
		synctest.Wait()
		if steps.Load() != 2 || elapsed != 10*time.Second || wall != elapsed-time.Hour {
			t.Errorf("after the thaw: %d steps, %v by the monotonic clock, and %v by the wall clock", steps.Load(), elapsed, wall)
		}
	})
}
