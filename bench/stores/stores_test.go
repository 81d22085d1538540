package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A store that stalls for half of the time delays half of the scheduled requests, not only those that were in flight.
func TestStallCountsForScheduledRequests(t *testing.T) {
	if _, err := resourcesOf(os.Getpid()); err != nil {
		t.Skip(err)
	}
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Second)
		l := lab{size: size{keys: 1, duration: 2 * time.Second}}
		stalls := func(storeClient, context.Context, string) error {
			time.Sleep(time.Until(end))
			return nil
		}
		s, err := l.measure(t.Context(), new(cluster), storeClients{nil}, stalls, 10_000)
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
	err := storeClients{nil}.callEach(t.Context(), func(storeClient, context.Context, string) error {
		if calls.Add(1) == 500 {
			return errWrongValue
		}
		return nil
	}, make([]int, 1000))
	if !errors.Is(err, errWrongValue) {
		t.Errorf("error %v", err)
	}
}

func TestLargestHeapIsReadFromTheTrace(t *testing.T) {
	const trace = "gc 1 @0.01s 2%: 0.02+1+0.01 ms clock, 0.04+0/1/0+0.02 ms cpu, 30->41->9 MB, 40 MB goal, 2 P\n" +
		"level=INFO msg=ready\n" +
		"gc 2 @0.05s 2%: 0.02+1+0.01 ms clock, 0.04+0/1/0+0.02 ms cpu, 17->18->12 MB, 18 MB goal, 2 P\n"
	if live, whole := largestHeap(trace); live != 12 || whole != 41 {
		t.Errorf("%d MiB live of %d", live, whole)
	}
}

func TestKeysAreDistinctAndOfTheStatedSize(t *testing.T) {
	seen := map[string]bool{}
	for i := range 10_000 {
		_, rest, _ := bytes.Cut(appendSet(nil, i*1000), []byte("$18\r\n"))
		key, value, _ := strings.Cut(string(rest), "\r\n$100\r\n")
		if len(key) != 18 || len(value) != 100+len("\r\n") || seen[key] {
			t.Fatalf("key %q, with a value of %d bytes", key, len(value))
		}
		seen[key] = true
	}
}
