//go:build seaworthy_exact

package kernel

import (
	"runtime"
	"time"
	"unsafe"
)

// The functions of this file are part of the scheduler. They are hidden from the race detector, and use linked lists
// because the runtime would report the growth of a slice.

// goroutine is what the kernel knows about a goroutine.
type goroutine struct {
	handle *runtime.SimGoroutine
	// held[:holds] are the mutexes that it has locked, oldest first. An RWMutex has one address for both modes.
	held  [16]unsafe.Pointer
	holds int
	// wants is the mutex for which it waits.
	wants        unsafe.Pointer
	waitingSince time.Time
	// outside means that it runs the simulation's code, and reprieved that it runs only because it is needed.
	outside, reprieved bool
	// parked means that it has stopped with its process.
	parked bool
	// helps is the goroutine of its killed process that may be waiting for it; see Unblock.
	helps *goroutine
	// lastHelper is the ID of the goroutine that has last begun to help it, or zero.
	lastHelper uint64
	// spins counts its calls of runtime.Gosched at the time spunAt.
	spins  int
	spunAt time.Time
	// locks counts its locks, and countedAt is the time at which that count was last a multiple of busyLocks.
	locks     int
	countedAt time.Time
	// polls counts its polls since the time polledAt.
	polls    int
	polledAt time.Time
	// channelAt is the time of its latest channel operation, if processes are isolated.
	channelAt time.Time
	// raw is the connection whose RawConn has called it back.
	raw *conn

	nextWaiting, nextStopped *goroutine
}

// waiting lists the goroutines that wait for a mutex, and stopped those that are parked with their process.
var waiting, stopped *goroutine

// self returns the calling goroutine, which must be in the bubble.
//
//go:norace
func self() *goroutine {
	handle := runtime.SimSelf()
	if handle.State == nil {
		handle.State = unsafe.Pointer(&goroutine{handle: handle})
	}
	return (*goroutine)(handle.State)
}

//go:norace
func (g *goroutine) process() *Process { return (*Process)(g.handle.Process) }

// outside calls f on behalf of the simulation, and not of the caller's process.
//
//go:norace
func outside(f func()) {
	g := self()
	p, was := g.handle.Process, g.outside
	g.handle.Process, g.outside = nil, true
	f()
	g.handle.Process, g.outside = p, was
	g.maybeStop()
}

// locking precedes the locking of a mutex. It sometimes lets other goroutines run.
//
//go:norace
func locking() {
	if g := self(); !g.outside && !runtime.SimPinned() {
		if runtime.SimRandom()%32 == 0 {
			runtime.SimYield()
		}
		g.maybePause()
		g.countLock()
	}
}

// A goroutine of a process that locks busyLocks times at one instant sleeps for busyTime. It may be retrying until
// something arrives, as gRPC does on a broken connection, and simulated time would otherwise never advance.
const (
	busyLocks = 50_000
	busyTime  = 20 * time.Millisecond
)

//go:norace
func (g *goroutine) countLock() {
	g.locks++
	if g.locks%busyLocks == 0 && g.process() != nil {
		if time.Now().Equal(g.countedAt) {
			time.Sleep(busyTime)
		}
		g.countedAt = time.Now()
	}
}

// A poll is a call with which a loop can wait without blocking: a reading of the clock or of a timer, a channel operation
// that moves no value, a sleep, a TryLock or a context's Err. Polls take time, since the time that such a loop waits for
// would otherwise never come.
const (
	// pollTime is about what a poll takes on a real machine. It does not grow, because a loop that polls once for each
	// piece of real work looks the same as one that waits.
	pollTime = 100 * time.Nanosecond
	// A goroutine pays for busyPolls polls at once, and only if less time than that has passed anyway.
	busyPolls = 10_000
)

// polling precedes a poll by a goroutine of a process.
//
//go:norace
func polling() {
	if !options.Isolate {
		return
	}
	g := self()
	g.polls++
	if g.polls < busyPolls || runtime.SimPinned() || g.holdsNetwork() {
		return
	}
	g.polls = 0
	outside(g.sleepIfBusy)
}

//go:norace
func (g *goroutine) sleepIfBusy() {
	sleep(busyPolls*pollTime - time.Since(g.polledAt))
	g.polledAt = time.Now()
}

// sleep is time.Sleep, but does not count as a poll if d is zero.
func sleep(d time.Duration) {
	if d > 0 {
		time.Sleep(d)
	}
}

// holdsNetwork reports whether a pause of the goroutine would stop the network of all machines.
//
//go:norace
func (g *goroutine) holdsNetwork() bool {
	host := g.process().Host
	return g.holds > 0 && host != nil && g.find(unsafe.Pointer(host.NetworkMutex())) >= 0
}

//go:norace
func usingChannel() {
	if runtime.SimPinned() {
		return
	}
	g := self()
	g.maybePause()
	if options.Isolate {
		outside(func() { g.channelAt = time.Now() })
	} else {
		countChannelUse()
	}
}

// livelockUses is far more than the server needs at one instant, and takes about a second.
const livelockUses = 500_000

// channelUses counts the channel operations of all processes, and usesCountedAt is the time at which that count was last a
// multiple of livelockUses.
var (
	channelUses   int
	usesCountedAt time.Time
)

// countChannelUse panics if goroutines keep each other busy, so that simulated time cannot advance. Isolated processes
// are exempt, because any program may run in them.
//
//go:norace
func countChannelUse() {
	channelUses++
	if channelUses%livelockUses != 0 {
		return
	}

	var now time.Time
	outside(func() { now = time.Now() }) // the process's wall clock may jump
	if now.Equal(usesCountedAt) {
		panic("livelock: goroutines have used channels 500,000 times while no simulated time has passed")
	}
	usesCountedAt = now
}

//go:norace
func (g *goroutine) maybePause() {
	g.maybeStop()
	if p := g.process(); p != nil && options.Pause != nil && !g.holdsNetwork() {
		var d time.Duration
		outside(func() { d = options.Pause(p) })
		sleep(d)
	}
}

//go:norace
func waitingFor(mutex unsafe.Pointer) {
	g := self()
	g.waitingSince = time.Now() // first, because it may sleep
	g.wants, g.nextWaiting, waiting = mutex, waiting, g
	resume()
}

// locked follows the locking of a mutex. It is nil when a writer, which holds an RWMutex, has outwaited its readers.
//
//go:norace
func locked(mutex unsafe.Pointer) {
	g := self()
	if mutex != nil {
		if g.holds == len(g.held) { // other goroutines have probably unlocked these
			g.forget(0)
		}
		g.held[g.holds] = mutex
		g.holds++
	}
	if g.wants != nil {
		link := &waiting
		for *link != g {
			link = &(*link).nextWaiting
		}
		*link, g.nextWaiting, g.wants = g.nextWaiting, nil, nil
		g.maybeStop()
	}
}

//go:norace
func unlocked(mutex unsafe.Pointer) {
	g := self()
	if i := g.find(mutex); i >= 0 {
		g.forget(i)
	}
	g.process().takeArgs() // Unlock may have yielded
	if p := g.process(); g.reprieved || (p != nil && p.killed) {
		g.maybeStop()
	}
}

// find returns the last index of a mutex in held, or -1.
//
//go:norace
func (g *goroutine) find(mutex unsafe.Pointer) int {
	i := g.holds - 1
	for i >= 0 && g.held[i] != mutex {
		i--
	}
	return i
}

//go:norace
func (g *goroutine) forget(i int) {
	for g.holds--; i < g.holds; i++ {
		g.held[i] = g.held[i+1]
	}
	g.held[g.holds] = nil
}

// woken is called when a goroutine of a process starts or wakes up. One that waits for a mutex must take it before it
// stops, because it may have consumed the only wakeup for all waiters.
//
//go:norace
func woken() {
	p := Current()
	p.wakeups++
	p.takeArgs()
	if (p.frozen || p.killed) && self().wants == nil {
		self().maybeStop()
	}
}

// maybeStop blocks while the goroutine's process is frozen or killed, unless the goroutine is needed.
//
//go:norace
func (g *goroutine) maybeStop() {
	p := g.process()
	for p != nil && (p.frozen || p.killed) {
		g.reprieved = true
		if runtime.SimPinned() || g.needed(chainMax) {
			return
		}
		g.nextStopped, stopped = stopped, g
		g.parked = true
		runtime.SimPark()
	}
	g.reprieved = false
	p.takeArgs()
}

// chainMax bounds the search through goroutines that wait for each other, which may be deadlocked.
const chainMax = 3

// needed reports whether a goroutine outside g's process waits for a mutex that g holds, perhaps through others.
//
//go:norace
func (g *goroutine) needed(chain int) bool {
	for w := waiting; w != nil && g.holds > 0; w = w.nextWaiting {
		if w != g && g.find(w.wants) >= 0 && (w.process() != g.process() || (chain > 0 && w.needed(chain-1))) {
			return true
		}
	}
	return g.helps != nil && chain > 0 && g.helps.needed(chain-1)
}

// Unblock helps a goroutine of a killed process that is blocked while another process has waited a second for its mutex.
// It may be waiting for a stopped goroutine, most likely one that it has just started. Each call therefore lets one more
// goroutine of that process continue, newest first, until the mutex is unlocked.
//
//go:norace
func Unblock() {
	for w := waiting; w != nil; w = w.nextWaiting {
		if p := w.process(); (p != nil && p.killed) || time.Since(w.waitingSince) < time.Second {
			continue
		}
		holder, _ := newest(0, func(g *goroutine) bool { return g.process().killed && g.find(w.wants) >= 0 })
		if holder == nil {
			continue
		}
		resume() // afterwards, a parked goroutine of that process is in the list only if it holds a mutex
		// Helpers may start goroutines without end, so the search only moves on to older ones.
		helper, id := newest(holder.lastHelper, func(g *goroutine) bool { return g.process() == holder.process() && g != holder })
		holder.lastHelper = id
		if helper != nil {
			helper.helps = holder
			if helper.parked && helper.holds == 0 {
				helper.nextStopped, stopped = stopped, helper
			}
			resume()
		}
		return
	}
}

// newest returns the goroutine of a process that has started last among those that meet a condition, and its ID. If
// below is not zero, it only considers lower IDs. Without a match, it returns nil and zero.
//
//go:norace
func newest(below uint64, meets func(*goroutine) bool) (found *goroutine, highest uint64) {
	runtime.SimEach(func(id uint64, handle *runtime.SimGoroutine) {
		g := (*goroutine)(handle.State)
		if g != nil && handle.Process != nil && id > highest && (below == 0 || id < below) && meets(g) {
			found, highest = g, id
		}
	})
	return found, highest
}

// resume wakes the stopped goroutines that may continue, and forgets those that never will.
//
//go:norace
func resume() {
	for link := &stopped; *link != nil; {
		g := *link
		if p := g.process(); (!p.frozen && !p.killed) || g.needed(chainMax) {
			*link, g.parked = g.nextStopped, false
			g.handle.Ready()
		} else if p.killed && g.holds == 0 {
			*link = g.nextStopped
		} else {
			link = &g.nextStopped
		}
	}
}

// spinsMax is the number of calls of runtime.Gosched at one instant after which a goroutine counts as spinning.
const spinsMax = 1000

// gosched replaces runtime.Gosched. A goroutine that spins sleeps for longer and longer, since simulated time would
// otherwise never reach the end of the pause or the sync that it waits for.
//
//go:norace
func gosched() {
	g := self()
	if time.Now().Sub(g.spunAt) != 0 {
		g.spins = 0
	}
	g.spins++
	if g.spins > spinsMax {
		time.Sleep(time.Duration(min(g.spins-spinsMax, 10_000)) * time.Microsecond)
	} else {
		runtime.SimYield()
	}
	g.maybeStop()
	g.spunAt = time.Now()
}
