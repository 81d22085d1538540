package simtest

import (
	"context"
	"fmt"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A test on a fake clock affects its whole process: it changes the local time zone, and may leave channels in a sync.Pool that
// nobody else must use. This file keeps the other simulations waiting meanwhile, and finds out what else is running.

// process is held for reading while any test of this package runs the user's code, and for writing by a test on a fake clock.
var process sync.RWMutex

func shareProcess() (release func()) {
	process.RLock()
	return process.RUnlock
}

func takeProcess() (release func()) {
	process.Lock()
	return process.Unlock
}

// harmlessFunctions are the loops of goroutines that last as long as their process. They never use the local time zone, or a
// channel or a timer of their callers.
var harmlessFunctions = []string{
	"os/signal.loop",
	"runtime/pprof.profileWriter",
	"github.com/golang/glog.(*fileSink).flushDaemon", // Older versions of Badger link glog and OpenCensus.
	"github.com/golang/glog.(*loggingT).flushDaemon",
	"go.opencensus.io/stats/view.(*worker).start",
	"github.com/rcrowley/go-metrics.(*meterArbiter).tick",
	"github.com/seaworthy-raft/seaworthy/simtest.(*suite).showProgress",
}

// waitingFunctions are where a goroutine waits for the tests that are running.
var waitingFunctions = []string{
	"testing.(*T).Run", "testing.(*T).Parallel", "testing.(*testState).waitParallel", "testing.tRunner.func1",
}

// lockingFunctions are where a goroutine waits for the caller of takeProcess.
var lockingFunctions = []string{
	"github.com/seaworthy-raft/seaworthy/simtest.shareProcess",
	"github.com/seaworthy-raft/seaworthy/simtest.takeProcess",
}

func isIn(g watchdog.Goroutine, functions []string) bool {
	return slices.ContainsFunc(g.Frames, func(f watchdog.Frame) bool { return slices.Contains(functions, f.Function) })
}

// persistent calls find until it returns "" or about two seconds have passed, and returns its last result. A goroutine may
// have been told to stop, and not have ended yet. One of goleveldb waits for a second after Close.
func persistent(find func() string) string {
	const polls, pause = 200, 10 * time.Millisecond
	found := find()
	for n := 1; n < polls && found != ""; n++ {
		time.Sleep(pause)
		found = find()
	}
	return found
}

// lastingGoroutine is the ID of the last goroutine that has outlasted the wait of otherGoroutine. Later tests do not wait for it.
var lastingGoroutine string

// otherGoroutine describes a goroutine that may run the user's code before the caller's test continues, or returns "". The
// caller must have the process to itself.
func otherGoroutine() string {
	if g := watchdog.Find(lastingGoroutine); mayRun(g) {
		return describe(g)
	}
	return persistent(func() string {
		lastingGoroutine = ""
		for _, g := range watchdog.All() {
			if mayRun(g) {
				lastingGoroutine = g.ID
				return describe(g)
			}
		}
		return ""
	})
}

// mayRun reports whether g may run the user's code while the calling test has the process to itself.
func mayRun(g watchdog.Goroutine) bool {
	switch {
	case len(g.Frames) == 0 || g.ID == watchdog.Self():
	case isIn(g, harmlessFunctions) || isIn(g, lockingFunctions):
	case g.Blocked() && slices.Contains(waitingFunctions, g.Frames[0].Function):
	case strings.HasSuffix(g.State, "(durable)"): // It has stayed in a bubble, whose clock has stopped.
	default:
		return true
	}
	return false
}

// describe returns the function with which a goroutine has started, and its current line. For a test, that is the user's.
func describe(g watchdog.Goroutine) string {
	for _, f := range slices.Backward(g.Frames) {
		if !strings.HasPrefix(f.Function, "testing.") && !strings.HasPrefix(f.Function, "sync.") {
			return f.Function + " at " + f.At
		}
	}
	return "goroutine " + g.ID
}

// An offspring knows the goroutines that some functions have started.
//
// All descendants inherit a label of the profiler, unless they set their own labels, as those of Pebble do. A stack dump names
// only a goroutine's parent. Each of the two finds goroutines that the other misses.
type offspring struct {
	label   string
	parents []string
}

var offspringCount atomic.Uint64

func newOffspring() offspring {
	return offspring{label: fmt.Sprint("state machine ", offspringCount.Add(1))}
}

// track calls f. The calling goroutine must start no others but those of f.
func (o *offspring) track(f func()) {
	o.parents = append(o.parents, watchdog.Self())
	pprof.Do(context.Background(), pprof.Labels("simtest", o.label), func(context.Context) { f() })
}

// survivor describes a goroutine that does not end, or returns "".
func (o *offspring) survivor() string {
	return persistent(func() string {
		for _, g := range watchdog.All() {
			if slices.Contains(o.parents, g.Parent) && !isIn(g, harmlessFunctions) {
				return describe(g)
			}
		}
		for _, g := range labeled(o.label) {
			if !isIn(g, harmlessFunctions) {
				return describe(g)
			}
		}
		return ""
	})
}

// labeled returns the frames of the goroutines that have a profiler's label with that value.
func labeled(value string) (goroutines []watchdog.Goroutine) {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // A Builder never fails.

	for record := range strings.SplitSeq(profile.String(), "\n\n") {
		if !strings.Contains(record, strconv.Quote(value)) {
			continue
		}
		var g watchdog.Goroutine
		for line := range strings.Lines(record) {
			// A frame is "#", its address, its function with an offset, and its file and line, separated by tabs.
			columns := strings.FieldsFunc(line, func(r rune) bool { return r == '\t' || r == '\n' })
			if len(columns) == 4 {
				function, _, _ := strings.Cut(columns[2], "+0x")
				g.Frames = append(g.Frames, watchdog.Frame{Function: function, At: columns[3]})
			}
		}
		goroutines = append(goroutines, g)
	}
	return goroutines
}
