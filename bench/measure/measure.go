// Package measure is the code that the measured programs share. Each runs three replicas in one loop, and prints the
// cost per entry.
package measure

import (
	"encoding/json"
	"flag"
	"os"
	"runtime"
	"syscall"
	"time"
)

// KeepEntries is how many entries each replica keeps in memory at least, and about
// twice that at most.
const KeepEntries = 10_000

// Cost is what one entry costs the whole cluster: appended, committed and applied
// on all three replicas.
type Cost struct {
	EntriesPerSecond float64 `json:"entries_per_second"`
	// CPUNanos covers all threads, including garbage collection. On a busy machine it is more reliable than wall time.
	CPUNanos    float64 `json:"cpu_nanos"`
	Allocations float64 `json:"allocations"`
	Bytes       float64 `json:"bytes"`
}

// Load describes the workload: Batch commands of 16 bytes are proposed in one call, and then messages are delivered
// until none are left. With Codec, each message is encoded and decoded.
type Load struct {
	Batch int
	Codec bool
}

// Main runs the measurement that the flags select, and prints it as one JSON line. Each call of propose must replicate
// one batch.
func Main(start func(Load) (propose func())) {
	var load Load
	flag.IntVar(&load.Batch, "batch", 1, "commands in one call")
	flag.BoolVar(&load.Codec, "codec", false, "encode and decode each message")
	length := flag.Duration("for", time.Second, "how long to measure")
	flag.Parse()

	propose := start(load)
	some := 1 + 2000/load.Batch
	run := func(length time.Duration) (calls int, took time.Duration) {
		begin := time.Now()
		for took < length {
			for range some {
				propose()
			}
			calls += some
			took = time.Since(begin)
		}
		return calls, took
	}
	run(*length / 4)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cpu := cpuNanos()
	calls, took := run(*length)
	cpu = cpuNanos() - cpu
	runtime.ReadMemStats(&after)

	entries := float64(calls * load.Batch)
	if err := json.NewEncoder(os.Stdout).Encode(Cost{
		EntriesPerSecond: entries / took.Seconds(),
		CPUNanos:         float64(cpu) / entries,
		Allocations:      float64(after.Mallocs-before.Mallocs) / entries,
		Bytes:            float64(after.TotalAlloc-before.TotalAlloc) / entries,
	}); err != nil {
		panic(err)
	}
}

func cpuNanos() int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return u.Utime.Nano() + u.Stime.Nano()
}
