package shortage

import (
	"sync"
	"time"
)

// After a snapshot from the leader has failed, the next attempt begins after a pause that doubles. If the snapshot did not
// fit, the pause is much longer, unless the disk seems to have the space by now. That pause is only a precaution, because
// the snapshot may need less than its size.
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
	mu       sync.Mutex
	failures int
	closed   time.Time     // zero: open
	pause    time.Duration // since then
	starved  bool          // a chunk of the latest transfer has not fit
	size     uint64        // of its snapshot
	least    int64         // the least free space since the gate has closed, or zero
}

// Begin notes that a transfer begins.
func (g *Gate) Begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = time.Time{}
	g.starved = false
}

// Starve notes that a chunk has not fit. The transfer fails only at its last chunk.
func (g *Gate) Starve() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.starved = true
}

// Close begins a pause and returns its length, after the transfer of a snapshot of that size has failed.
func (g *Gate) Close(size uint64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures++
	g.closed = time.Now()
	g.size = size
	g.least = 0

	g.pause = g.usualPause()
	if g.starved {
		g.pause = g.backoff(fullPauseMin, pauseMax)
	}
	return g.pause
}

func (g *Gate) usualPause() time.Duration {
	return g.backoff(pauseMin, max(smallPauseMax, time.Duration(g.size/retryBytesPerSecond)*time.Second))
}

func (g *Gate) backoff(shortest, longest time.Duration) time.Duration {
	const doublingsMax = 10 // beyond pauseMax
	return min(shortest<<min(max(g.failures-1, 0), doublingsMax), longest, pauseMax)
}

// NoteFree takes a measurement of the free space, which began at the given time. After a lack of space, more of it ends the
// pause. Space that has been enough all along only shortens it, because a quota may be the cause.
func (g *Gate) NoteFree(free int64, began time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.starved || g.closed.IsZero() || !began.After(g.closed) { // the file of the transfer may have been there
		return
	}

	switch {
	case g.least != 0 && free > g.least+max(1<<20, g.least/16):
		g.pause = 0
	case uint64(free) >= g.size:
		g.pause = min(g.pause, g.usualPause())
	}
	if g.least == 0 || free < g.least {
		g.least = max(free, 1)
	}
}

// Reset makes the next pause the shortest, after the replica has caught up.
func (g *Gate) Reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures = 0
}

// IsOpen reports whether a snapshot may be received.
func (g *Gate) IsOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closed.IsZero() || time.Since(g.closed) >= g.pause
}
