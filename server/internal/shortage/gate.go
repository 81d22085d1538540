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

// Gate keeps the leader from sending a snapshot again and again to a replica that cannot store it. IsOpen may be called
// concurrently with the other methods.
type Gate struct {
	DiskFree func() int64

	pause   time.Duration
	starved bool  // a chunk of the current transfer has not fit
	space   int64 // that it had

	mu     sync.Mutex
	until  time.Time // zero: open
	enough int64     // the free space that opens the gate early, or zero
}

// Begin notes that a transfer begins.
func (g *Gate) Begin() { g.starved = false }

// Starve notes that a chunk has not fit after received bytes. The transfer fails only at its last chunk, and space that
// is freed until then must count as new. The space of the discarded chunks must not.
func (g *Gate) Starve(received uint64) {
	if !g.starved {
		g.starved = true
		g.space = g.DiskFree() + int64(received)
	}
}

// Close begins a pause and returns its length, after the transfer of a snapshot of that size has failed.
func (g *Gate) Close(size uint64) time.Duration {
	shortest, longest := pauseMin, max(smallPauseMax, time.Duration(size/retryBytesPerSecond)*time.Second)
	var enough int64
	if g.starved {
		shortest, longest = fullPauseMin, pauseMax
		free := min(g.space, g.DiskFree())
		enough = free + max(1<<20, free/16)
	}
	g.pause = min(max(2*g.pause, shortest), longest, pauseMax)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.until = time.Now().Add(g.pause)
	g.enough = enough
	return g.pause
}

// Reset makes the next pause the shortest, after the replica has caught up.
func (g *Gate) Reset() { g.pause = 0 }

// IsOpen reports whether a snapshot may be received.
func (g *Gate) IsOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.until.IsZero() && (time.Now().After(g.until) || g.enough != 0 && g.DiskFree() > g.enough) {
		g.until = time.Time{}
	}
	return g.until.IsZero()
}
