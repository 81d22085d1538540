// Package watchdog notices when code under test loops, deadlocks or is about to overflow its stack, and says where.
package watchdog

import (
	"math/bits"
	"runtime/metrics"
	"slices"
	"sync"
	"time"
)

// A Call is a call into the code under test.
type Call struct {
	Replica int // identifies the state machine
	Method  string
	Input   []byte // a command or a query, or nil
}

// A Dog follows the calls of one function. Its methods are safe for concurrent use, and all but Rest may be called
// on a nil Dog.
type Dog struct {
	limit time.Duration

	mu       sync.Mutex
	recent   [recentMax]Call // a ring
	calls    uint64
	inside   bool
	resting  bool
	panicked string
}

const recentMax = 128

// Enter records that a call begins.
func (d *Dog) Enter(c Call) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recent[d.calls%recentMax], d.inside, d.resting = c, true, false
	d.calls++
}

// Leave records that the call has returned.
func (d *Dog) Leave() {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inside = false
}

// Rest records that the function may now block for any time, until its next call.
func (d *Dog) Rest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resting = true
}

// Limit returns how long one call may take. A nil Dog allows a day.
func (d *Dog) Limit() time.Duration {
	if d == nil {
		return 24 * time.Hour
	}
	return d.limit
}

// SetPanic records a panic in another goroutine, which may have left a lock held. An empty text clears it.
func (d *Dog) SetPanic(text string) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.panicked = text
}

func (d *Dog) stall(kind Kind, after time.Duration, g Goroutine) *Stall {
	calls := d.last()
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Stall{Kind: kind, After: after, Calls: calls, Goroutine: g, Panic: d.panicked}
}

func (d *Dog) state() (calls uint64, inside, resting bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls, d.inside, d.resting
}

// last returns the call in progress, preceded by the recent ones to the same state machine.
func (d *Dog) last() (calls []Call) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.inside {
		return nil
	}
	for n := d.calls; n > 0 && d.calls-n < recentMax; n-- {
		if c := d.recent[(n-1)%recentMax]; len(calls) == 0 || c.Replica == calls[0].Replica {
			calls = append(calls, c)
		}
	}
	slices.Reverse(calls)
	return calls
}

// A Kind says how a function got stuck.
type Kind uint8

const (
	Loop Kind = iota + 1
	Deadlock
	Overflow // The process will crash within moments: report it and exit.
)

// A Stall describes a function that will not return.
type Stall struct {
	Kind  Kind
	After time.Duration
	// Calls ends with the call in progress. It is empty if the function is stuck between two calls.
	Calls     []Call
	Goroutine Goroutine
	Panic     string // see Dog.SetPanic
}

const (
	tick = 20 * time.Millisecond
	// outsideFactor is how many times the limit may pass between two calls, when the simulator or a checker is working.
	outsideFactor = 12
	// stacksMax is the growth of all stacks at which an overflow is assumed. Stacks grow by doubling, and the runtime
	// crashes when one would exceed 1 GB, or 250 MB in a 32-bit program.
	stacksMax = 48 << 20 * (bits.UintSize / 32 * bits.UintSize / 32)
)

// Watch runs f in a new goroutine, and returns nil when f has returned. If one call takes longer than limit, or a stack
// grows without bound, Watch abandons the goroutine and describes it. It counts its own ticks instead of reading a
// clock, so time in a debugger or a suspended process does not count.
func Watch(limit time.Duration, f func(*Dog)) *Stall {
	d, started, done := &Dog{limit: limit}, make(chan string, 1), make(chan struct{})
	go func() {
		defer close(done)
		started <- Self()
		f(d)
	}()
	id := <-started
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	stacks := []metrics.Sample{{Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(stacks)
	examined := stacks[0].Value.Uint64() + stacksMax
	for seen, quiet := uint64(0), time.Duration(0); ; {
		select {
		case <-done:
			return nil
		case <-ticker.C:
		}
		calls, inside, resting := d.state()
		quiet += tick
		if calls != seen || resting {
			seen, quiet = calls, 0
		}
		metrics.Read(stacks)
		if size := stacks[0].Value.Uint64(); size > examined && quiet > 0 {
			examined = size + size/4
			if g := working(id); g.Deep {
				return d.stall(Overflow, quiet, g)
			}
		}
		if (inside && quiet >= limit) || quiet >= outsideFactor*limit {
			g := working(id)
			if g.Blocked() {
				return d.stall(Deadlock, quiet, g)
			}
			return d.stall(Loop, quiet, g)
		}
	}
}
