package main

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

const (
	// saveGrace is how long an interrupted command may take to save its result.
	saveGrace = 2 * time.Second
	// jobMemoryBytes is the soft memory limit for each concurrent run.
	jobMemoryBytes = 512 << 20
)

// A shrinkBudget is what a subject spends on shrinking a failure, by default.
type shrinkBudget struct {
	attempts int // for simrun shrink, which has no time limit
	// A hunt spends these on each kind of failure.
	huntAttempts int
	huntTime     time.Duration
}

// timeFor returns a hunt's time for a number of attempts. It grows if the user has asked for more than the usual number.
func (b shrinkBudget) timeFor(attempts int) time.Duration {
	const attemptsMax = 1 << 30 // against overflow
	return max(b.huntTime, b.huntTime/time.Duration(b.huntAttempts)*time.Duration(min(attempts, attemptsMax)))
}

// withGrace returns a context that ends some time after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return longer, cancel
}

// withLimit is like context.WithTimeout, but zero means no limit.
func withLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, limit)
}

// A scenario from largeScenarioBytes on stays in memory for the whole command, and gcPercent would multiply it, and the garbage
// of its parser, by five. Such a command collects at eagerGCPercent instead.
const (
	largeScenarioBytes = 1 << 20
	eagerGCPercent     = 25
)

// collectEagerly applies eagerGCPercent until restore is called. GOGC overrides it.
func collectEagerly() (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(eagerGCPercent)
	return func() { debug.SetGCPercent(before) }
}

// limitMemory keeps gcPercent from multiplying the heap of an unusually large run. It allows for the given number of
// jobs, or one per core if that is zero, and for one run that is being saved. GOMEMLIMIT overrides it.
func limitMemory(jobs int) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(cmp.Or(jobs, runtime.GOMAXPROCS(0))+1) * jobMemoryBytes)
	}
}
