package engine

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

// Config describes a run.
type Config struct {
	// Seed replaces the seeds of Kernel and Network.
	Seed    uint64
	Kernel  kernel.Options
	Network streams.Options
	// Timeline receives each fault, violation and log line.
	Timeline io.Writer
}

// World is a run in progress. Its methods are safe for concurrent use.
type World struct {
	Network *streams.Network

	began   time.Time
	context context.Context
	cancel  context.CancelFunc
	aiming  atomic.Int32 // at least len(aims)

	mu       sync.Mutex // never held while waiting
	random   *rand.Rand
	timeline io.Writer
	result   Result
	aims     []*aim
}

// Run calls body in a new bubble. body must call End, and returns the counts of its requests. Goroutines that remain
// after it are abandoned, so it must look for leaks itself.
func Run(t *testing.T, c Config, body func(*World) Requests) (result Result) {
	c.Kernel.Seed, c.Network.Seed = c.Seed, c.Seed
	w := &World{timeline: c.Timeline, random: rand.New(rand.NewPCG(c.Seed, 3))}
	c.Network.Tap = w.traced(c.Network.Tap)
	if !c.Kernel.Isolate { // an isolated program is meant to use package net, and handles its errors
		c.Kernel.RealSocket = w.failRealSocket
	}
	kernel.Start(c.Kernel)
	finished := false
	defer func() {
		if finished { // the bubble panics if goroutines remain
			_ = recover()
		}
	}()
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // programs may need a plausible date
		w.began, w.Network = time.Now(), streams.New(c.Network)
		w.context, w.cancel = context.WithCancel(context.Background())
		requests := body(w)
		writes, traffic := w.Network.Traffic()
		w.mu.Lock()
		defer w.mu.Unlock()
		result, finished = w.result, true
		result.Requests, result.Exact, result.Writes = requests, kernel.Exact, writes
		if result.Property == "" {
			result.Spans = nil
		}
		result.Hash = digest.Finish(digest.Word(result.Hash, traffic))
	})
	return result
}

// failRealSocket keeps a refused socket from passing for a fault of the simulated network.
func (w *World) failRealSocket(address string) {
	w.Fail(NoRealSocket, fmt.Sprintf("the real network was asked for %s; use the simulation's dialer and listeners\n%s",
		address, debug.Stack()))
}

// Context returns a context that is done after a violation, and after End.
func (w *World) Context() context.Context { return w.context }

// End ends the run and its timeline. Violations can still be reported.
func (w *World) End() {
	w.result.Simulated = w.Now() // only the goroutine of Run uses this field
	w.cancel()
}

// Now returns the simulated time since the run began.
func (w *World) Now() time.Duration { return time.Since(w.began) }

// NewRandom returns a seeded generator for one goroutine.
func (w *World) NewRandom() *rand.Rand {
	w.mu.Lock()
	defer w.mu.Unlock()
	return rand.New(rand.NewPCG(w.random.Uint64(), 4))
}

// IntN returns a seeded number from 0 to n-1.
func (w *World) IntN(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.random.IntN(n)
}

// Fail reports a violation, and ends the run. Only the first one counts.
func (w *World) Fail(p Property, detail string) { w.failSince(0, p, detail) }

// failSince is Fail with Result.Onset.
func (w *World) failSince(onset time.Duration, p Property, detail string) {
	w.mu.Lock()
	first := w.result.Property == ""
	if first {
		w.result.Property, w.result.Detail = p, detail
		w.result.Onset = onset
	}
	w.mu.Unlock()
	if first {
		w.write("VIOLATION", string(p)) // the detail may hold addresses, which the hash must not cover
		w.cancel()
	}
}

// BeginSteps records that the times of the plan's steps count from now.
func (w *World) BeginSteps() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.StepsBegan = w.Now()
}

// BeginSpan records a span for the report, unless the run has failed or ended.
func (w *World) BeginSpan(machine string, kind Kind, text string) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.context.Err() != nil {
		return func() {}
	}

	i := len(w.result.Spans)
	w.result.Spans = append(w.result.Spans, Span{Machine: machine, Kind: kind, Text: text, From: w.Now(), To: -1})
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.result.Spans[i].To = w.Now()
	}
}

// Logf adds a line about a fault or the operator to the timeline.
func (w *World) Logf(format string, args ...any) { w.Log("--", fmt.Sprintf(format, args...)) }

// Log adds a machine's line to the timeline, unless the run has failed or ended.
func (w *World) Log(source, text string) {
	if w.context.Err() == nil {
		w.write(source, text)
	}
}

func (w *World) write(source, text string) {
	line := w.line(source, text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Hash = digest.Bytes(w.result.Hash, line)
	_, _ = w.timeline.Write(line) // the result does not depend on the timeline
}

func (w *World) line(source, text string) []byte {
	return fmt.Appendf(nil, "%8.3f  %-6s %s\n", w.Now().Seconds(), source, text)
}

// LinesUntil returns the number of lines at the beginning of a timeline that are not later than t.
func LinesUntil(timeline []string, t time.Duration) int {
	for i, line := range timeline {
		field, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		seconds, _ := strconv.ParseFloat(field, 64)     // a continued line counts as early
		if seconds > (t + time.Millisecond).Seconds() { // the timeline rounds
			return i
		}
	}
	return len(timeline)
}

// Sleep waits for d, and reports whether ctx is still not done. The simulation must not call ctxtime.Sleep instead: a goroutine
// with a frame of the product on its stack counts as the product's, and may be paused.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}
