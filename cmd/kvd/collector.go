package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cputime"
)

// By default Go lets the heap double between collections, because it assumes that a collection costs in proportion to
// the heap. Keys, values and log entries hold no pointers and cost almost nothing to collect, so kvd allows garbage in
// proportion to the memory that does hold pointers.
const (
	garbageBytesMin = 24 << 20
	garbageShareMin = 8 // of the live heap
	// gcPercentMax keeps a small heap from overshooting when it grows quickly.
	gcPercentMax = 400

	// A process is idle if it has used less than idleCPU during idleInterval.
	idleInterval = time.Second
	idleCPU      = idleInterval / 10
)

var collectorTuned sync.Once

// tuneCollector adapts the garbage collector to the heap for the life of the process, unless GOGC is set.
func tuneCollector() {
	collectorTuned.Do(func() {
		if os.Getenv("GOGC") == "" {
			adaptGCPercent(struct{}{})
			go releaseWhenIdle()
		}
	})
}

// adaptGCPercent sets the collector's target now, and again after each collection.
func adaptGCPercent(struct{}) {
	debug.SetGCPercent(gcPercent(readMetric("/gc/heap/live:bytes"), readMetric("/gc/scan/total:bytes")))
	runtime.AddCleanup(new(*byte), adaptGCPercent, struct{}{}) // an object without pointers might share a block
}

// gcPercent returns GOGC for a heap of which scanned bytes hold pointers.
func gcPercent(live, scanned uint64) int {
	garbage := max(garbageBytesMin, live/garbageShareMin, min(scanned, live))
	return int(min(100*garbage/max(live, 1), gcPercentMax))
}

// releaseWhenIdle returns free memory to the operating system after each burst of work. The runtime would wait for the
// next collection, which takes minutes in an idle process. It waits for two idle intervals, because the server may begin a
// snapshot after one.
func releaseWhenIdle() {
	var used time.Duration
	var released uint64
	idle := 0
	for range time.Tick(idleInterval) {
		before := used
		used, idle = cputime.Process(), idle+1
		if used-before >= idleCPU {
			idle = 0
		}
		if allocated := readMetric("/gc/heap/allocs:bytes"); idle >= 2 && allocated-released > garbageBytesMin {
			debug.FreeOSMemory()
			released = allocated
		}
	}
}

func readMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
