package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCPUTimeIsReadFromProc(t *testing.T) {
	if got := ticksOf("7 (a) b) S 1 7 7 0 -1 4194560 900 0 3 0 120 34 5 6 20"); got != 154 {
		t.Errorf("got %v ticks", got)
	}
}

// A store that stalls for half of the time delays half of the scheduled requests, not only those that were in flight.
func TestStallCountsForScheduledRequests(t *testing.T) {
	if _, err := new(store).cpuTime(); err != nil {
		t.Skip(err)
	}
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Second)
		l := lab{keys: 1, duration: 2 * time.Second}
		s, err := l.measure(t.Context(), new(store), func(context.Context, string) error {
			time.Sleep(time.Until(end))
			return nil
		}, 10_000)
		if err != nil {
			t.Fatal(err)
		}
		if len(s.latencies) != 20_000 || s.millis(75) < 490 || s.millis(75) > 510 {
			t.Errorf("%d requests, p75 %v ms", len(s.latencies), s.millis(75))
		}
	})
}

func TestFailedCallEndsTheBenchmark(t *testing.T) {
	var calls atomic.Int64
	l := lab{keys: 1000}
	if err := l.warmUp(t.Context(), &store{put: func(context.Context, string) error {
		if calls.Add(1) == 500 {
			return errWrongValue
		}
		return nil
	}}); !errors.Is(err, errWrongValue) {
		t.Errorf("error %v", err)
	}
}
