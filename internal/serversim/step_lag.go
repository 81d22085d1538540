package serversim

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// Simulated goroutines take no time, so each finds one input at a time, and always wins the same races. The step lag makes
// single goroutines sleep just before they lock a mutex or use a channel, while the rest of their process continues.

const (
	// One passage in sampleOdds may pause. Finding the place of each would take longer than the rest of a run.
	sampleOdds = 4
	// scatteredOdds makes the nth such passage of a place pause with a probability of 1/(scatteredOdds·n), so that rare places
	// get as many pauses as busy ones.
	scatteredOdds = 2
	// Each halving of the longest such pause is equally likely, pauseHalvings times.
	pauseHalvings = 8
	// One place in bottleneckOdds is a bottleneck, at which each of them takes up to bottleneckPauseMax.
	bottleneckOdds     = 12
	bottleneckPauseMax = 20 * time.Millisecond
	// In the form uniform, one in uniformOdds of them pauses, wherever it is.
	uniformOdds = 12
)

// A lag is one step in progress. The lock of lags guards its map and its generator.
type lag struct {
	node                 *Node // or nil for all
	bottlenecks, uniform bool
	pauseMax             time.Duration // except at a bottleneck
	random               *rand.Rand
	places               map[place]*passages
}

// A place holds enough return addresses to reach beyond a mutex or a queue, into the code that uses it.
type place [7]uintptr

type passages struct {
	count      int
	bottleneck bool
}

// lags holds the steps in progress, and finds the process of a goroutine.
type lags struct {
	count     atomic.Int32 // len(active)
	pauses    atomic.Int64 // so far
	processes sync.Map     // from a *kernel.Process to its *Process

	mu     sync.Mutex
	active []*lag
}

func (s *Step) lag() {
	all := &s.world.lags
	l := &lag{bottlenecks: s.Is("bottlenecks"), uniform: s.Is("uniform"), random: s.world.NewRandom(), places: map[place]*passages{}}
	l.pauseMax = s.world.Plan.ElectionTimeout() / 3
	if s.Is("one-machine") {
		l.node = s.Node
	}

	all.update(func() { all.active = append(all.active, l) })
	s.last()
	all.update(func() { all.active = slices.DeleteFunc(all.active, func(other *lag) bool { return other == l }) })
	Sleep(s.world.Context(), l.pauseMax) // the last pauses end
	s.world.Logf("goroutines have paused %d times so far", all.pauses.Load())
}

func (all *lags) update(change func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	change()
	all.count.Store(int32(len(all.active)))
}

// pause implements kernel.Options.Pause.
func (all *lags) pause(goroutines *kernel.Process) time.Duration {
	if all.count.Load() == 0 {
		return 0
	}
	found, ok := all.processes.Load(goroutines)
	if !ok {
		return 0
	}

	p := found.(*Process)
	d := all.draw(p.Node)
	if d == 0 || !inProduct() || !p.Alive() {
		return 0
	}
	all.pauses.Add(1)
	p.execution.notePause(d)
	return d
}

// kernelFrames is the number of frames from runtime.Callers in draw up to the kernel's hook, which all places share.
const kernelFrames = 7

// draw returns how long the calling goroutine of a node should sleep.
func (all *lags) draw(n *Node) time.Duration {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.active, func(l *lag) bool { return l.node == nil || l.node == n })
	if i < 0 || all.active[i].random.IntN(sampleOdds) > 0 {
		return 0
	}

	l := all.active[i]
	if l.uniform {
		return l.drawPause(uniformOdds)
	}

	var here place
	runtime.Callers(kernelFrames, here[:])
	passed := l.places[here]
	if passed == nil {
		passed = &passages{bottleneck: l.random.IntN(bottleneckOdds) == 0}
		l.places[here] = passed
	}
	passed.count++

	switch {
	case l.bottlenecks && passed.bottleneck:
		return time.Duration(l.random.Int64N(int64(bottleneckPauseMax)))
	case !l.bottlenecks:
		return l.drawPause(scatteredOdds * passed.count)
	}
	return 0
}

// drawPause returns a pause with a probability of 1/odds, and otherwise zero.
func (l *lag) drawPause(odds int) time.Duration {
	if l.random.IntN(odds) > 0 {
		return 0
	}
	return time.Duration(l.random.Int64N(int64(l.pauseMax >> l.random.IntN(pauseHalvings))))
}

// modulePrefix begins the import paths of this module's packages.
const modulePrefix = "github.com/seaworthy-raft/seaworthy/"

// inProduct reports whether the mutex or channel that the calling goroutine is about to use belongs to the product, and
// no simulated disk or network waits for the goroutine. Otherwise a pause could stop the simulation itself.
func inProduct() bool {
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(kernelFrames, stack[:])])
	product := false
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		name, own := strings.CutPrefix(frame.Function, modulePrefix)
		switch {
		case strings.HasPrefix(name, "context."): // a cancellation may be shared with the simulation
			return false
		case !own, strings.HasPrefix(name, "internal/engine/kernel."):
		case strings.HasPrefix(name, "internal/serversim/hardware."), strings.HasPrefix(name, "internal/engine/streams."):
			return false
		case isSimulation(name):
			if !product {
				return false
			}
		default:
			product = true
		}
	}
	return product
}

// simulationPrefixes begin the names of this module's functions that belong to the simulation, and not to the product.
var simulationPrefixes = []string{"verify/", "internal/engine", "internal/serversim", "internal/testutil/", "internal/host/audit."}

func isSimulation(function string) bool {
	return slices.ContainsFunc(simulationPrefixes, func(prefix string) bool { return strings.HasPrefix(function, prefix) })
}

// notePause records that a goroutine of the process is about to sleep.
func (e *execution) notePause(d time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if end := time.Now().Add(d); end.After(e.pausedUntil) {
		e.pausedUntil = end
	}
}
