package shortage

import (
	"sync"
	"time"
)

// After a snapshot from the leader has failed, the next attempt begins after a pause that doubles. If the snapshot did not
// fit, more free space ends the pause, which is then only a precaution against misreported space.
const (
	pauseMin     = 2 * time.Second
	fullPauseMin = 30 * time.Second
	pauseMax     = 8 * time.Minute
	// After other errors the pause grows only to smallPauseMax, or until the attempts average retryBytesPerSecond.
	smallPauseMax       = 30 * time.Second
	retryBytesPerSecond = 1 << 20
)

// Gate keeps the leader from sending a snapshot again and again to a replica that cannot store it. It is safe for
// concurrent use, and the zero value is open.
type Gate struct {
	mu     sync.Mutex
	pause  time.Duration
	closed time.Time // zero during a transfer
	until  time.Time // zero: open

	free     int64 // at the latest measurement
	starved  bool  // a chunk of the latest transfer has not fit
	received int64 // before that chunk
	space    int64 // the least that the transfer has had, including its own file
}

// Begin notes that a transfer begins.
func (g *Gate) Begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = time.Time{}
	g.starved = false
	g.space = g.free
}

// Starve notes that a chunk has not fit after received bytes. The transfer fails only at its last chunk.
func (g *Gate) Starve(received uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.starved {
		g.starved = true
		g.received = int64(received)
	}
}

// NoteFree takes a measurement of the free space, which began at the given time. If the latest transfer has lacked space,
// more than it had opens the gate.
func (g *Gate) NoteFree(free int64, began time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.free = free

	switch {
	case !g.starved:
	case g.closed.IsZero() || !began.After(g.closed): // the file of the transfer may have been there
		g.space = min(g.space, free+g.received)
	case free > g.space+max(1<<20, g.space/16):
		g.until = time.Time{}
	default:
		g.space = min(g.space, free)
	}
}

// Close begins a pause and returns its length, after the transfer of a snapshot of that size has failed.
func (g *Gate) Close(size uint64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()

	shortest, longest := pauseMin, max(smallPauseMax, time.Duration(size/retryBytesPerSecond)*time.Second)
	if g.starved {
		shortest, longest = fullPauseMin, pauseMax
	}
	g.pause = min(max(2*g.pause, shortest), longest, pauseMax)
	g.closed = time.Now()
	g.until = g.closed.Add(g.pause)
	return g.pause
}

// Reset makes the next pause the shortest, after the replica has caught up.
func (g *Gate) Reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pause = 0
}

// IsOpen reports whether a snapshot may be received.
func (g *Gate) IsOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.until.IsZero() || time.Now().After(g.until)
}
