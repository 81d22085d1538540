package backpressure

import "time"

const (
	// windowBytesMin is always allowed. It holds thousands of small commands, and even a slow link carries it in moments.
	windowBytesMin = 128 << 10
	// queueTime is how long entries may queue for the disks and the links. It grows by lightCommits times the time of a commit
	// without a queue, so that the window can grow for as long as a larger one takes no longer.
	queueTime    = 200 * time.Millisecond
	lightCommits = 2
	// growthMax is the factor by which the window may exceed the bytes that it has been seen to carry.
	growthMax = 2
)

// Window bounds the uncommitted bytes of a leader by what its disks and links can carry in a short time, as TCP's congestion
// window does. A slow fsync or a long round trip lengthens that time, so only a lack of bandwidth counts as overload. The zero
// value is the window of a new leader.
type Window struct {
	size   uint64        // beyond windowBytesMin
	light  time.Duration // the latest commit without a queue
	queues bool          // the latest commit had one
}

// A Flight describes a command at the moment when it has entered the log.
type Flight struct {
	// Ahead is the size of the uncommitted entries before it, and Bytes its own.
	Ahead, Bytes uint64
}

// NoteCommit records how long the last command of a commit has taken.
func (w *Window) NoteCommit(f Flight, took time.Duration) {
	w.queues = f.Ahead >= windowBytesMin
	if !w.queues {
		w.light = took
	}

	carried := f.Ahead + f.Bytes
	allowed := queueTime + lightCommits*w.light
	fits := uint64(float64(carried) * min(float64(allowed)/float64(max(took, 1)), growthMax))
	if took > allowed || fits > w.size { // a quick commit of few bytes is no reason to shrink
		w.size = fits
	}
}

// Limit makes a gate admit no more than the window holds, given the size of the uncommitted entries.
func (w *Window) Limit(g *Gate, pendingBytes uint64) {
	g.pendingBytes = pendingBytes
	g.windowBytes = windowBytesMin + w.size
	g.queued = w.queues
}
