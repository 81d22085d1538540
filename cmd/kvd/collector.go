package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// By default Go lets the heap double between collections, because it assumes that a collection costs in proportion to
// the heap. Keys, values and log entries hold no pointers and cost almost nothing to collect, so kvd allows garbage in
// proportion to the memory that does hold pointers.
const (
	garbageBytesMin = 24 << 20
	garbageShareMin = 8 // of the live heap
	// smallHeapBytes is the least that the live heap is taken to be, which keeps it from overshooting when it grows quickly.
	smallHeapBytes = 6 << 20
	// saveBytesMax is the most memory that the bbolt engine uses for its saves.
	saveBytesMax = 192 << 20

	// A process is idle if it has used less than idleCPU during idleInterval.
	idleInterval = time.Second
	idleCPU      = idleInterval / 10
)

var collectorTuned sync.Once

// garbageBytes returns the garbage that even a small heap may hold, given the memory of the process or zero.
//
// A save of bbolt allocates its pages all at once. If that starts several collections, every request has to help with them.
// So the heap may hold as much garbage as the saves may use memory.
func garbageBytes(engine string, memoryBytes uint64) uint64 {
	if engine == memory {
		return garbageBytesMin
	}
	return max(smallest(memoryBytes/savesShare, saveBytesMax), garbageBytesMin)
}

// tuneCollector adapts the garbage collector to the heap for the life of the process, unless GOGC is set. least is the result
// of garbageBytes.
func tuneCollector(least uint64) {
	collectorTuned.Do(func() {
		if os.Getenv("GOGC") == "" {
			adaptGCPercent(least)
			go releaseWhenIdle()
		}
	})
}

// adaptGCPercent sets the collector's target now, and again after each collection.
func adaptGCPercent(least uint64) {
	debug.SetGCPercent(gcPercent(readMetric("/gc/heap/live:bytes"), readMetric("/gc/scan/total:bytes"), least))
	runtime.AddCleanup(new(*byte), adaptGCPercent, least) // an object without pointers might share a block
}

// gcPercent returns GOGC for a heap of which scanned bytes hold pointers.
func gcPercent(live, scanned, least uint64) int {
	garbage := max(least, live/garbageShareMin, min(scanned, live))
	return int(100 * garbage / max(live, smallHeapBytes))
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
		used, idle = cli.CPUTime(), idle+1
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
