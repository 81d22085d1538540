package backpressure

import "time"

const (
	// windowBytesMin is always allowed. It holds thousands of small commands, and even a slow link carries it in moments.
	windowBytesMin = 128 << 10
	// queueTime is how long commands may queue for the disks and the links. It grows by lightCommits times the time of a commit
	// without a queue, so that the window can grow for as long as a larger one takes no longer.
	queueTime    = 200 * time.Millisecond
	lightCommits = 2
	// growthMax is the factor by which the window may exceed the bytes that it has been seen to carry.
	growthMax = 2
	// windowMemory is how long a window applies after a commit that has taken too long.
	windowMemory = 10 * time.Second
	// headroom is the share of the measured size to which a slow commit shrinks the window, so that the next ones are in time.
	headroom = 0.875
	// fullMargin is the factor on the time that a saturated window is expected to take. It is for the commands that join a commit
	// later, and for the way back to a follower.
	fullMargin = 1.5
)

// Window bounds the bytes in flight by what the disks and links can carry in a short time, as TCP's congestion window does. A
// slow fsync or a long round trip lengthens that time, so only a lack of bandwidth counts as overload. There is no bound
// until a commit has taken too long, so a burst needs no slow start.
//
// A slow commit does not show whether the queue or the latency has grown. If commits stay slow although the window has shrunk,
// it therefore begins a probe, like BBR's ProbeRTT: it drains the queue, and measures the latency alone.
//
// A leader has a window for its uncommitted entries, and a follower for the commands that it has forwarded. The zero value
// has seen no commit. The times that its methods receive never decrease.
type Window struct {
	size   uint64
	since  time.Duration // a slow commit has first set the size; zero in a slow start
	until  time.Duration // the size applies
	light  time.Duration // the latest commit without a queue
	queued bool          // the latest commit had one
	slow   slowRun       // up to the latest commit
	// saturated is set if a command that was sent within the size has been slow too. A single stall does not set it.
	saturated bool
}

// SlowStart returns a window that begins at the smallest size, and may double with each commit. It suits a change of leader,
// after which all the calls that were queued at the old one arrive at once.
func SlowStart(now time.Duration) Window { return Window{until: now + windowMemory} }

// A Flight describes a command at the moment when it was sent.
type Flight struct {
	// Ahead is the size of the commands in flight before it, and Bytes its own.
	Ahead, Bytes uint64
}

// Reordered corrects a flight for commands that can overtake each other, given the bytes that have arrived while it was on its
// way. Only those have been ahead of it. Commands that arrive together are counted in any order, so one that was sent into a
// queue remains a queued one.
func (f Flight) Reordered(arrived uint64) Flight {
	f.Ahead = max(arrived, min(f.Ahead, windowBytesMin))
	return f
}

// NoteCommit records how long a command has taken. Of those that are committed together, only the last one matters.
func (w *Window) NoteCommit(now time.Duration, f Flight, took time.Duration) {
	w.queued = f.Ahead >= windowBytesMin
	if !w.queued {
		w.saturated = w.saturated && took <= w.allowed() // otherwise the latency has grown
		w.light = took
	}

	allowed := w.allowed()
	latest := sample{f.Ahead + f.Bytes, took}
	if took <= allowed {
		w.size = max(w.size, latest.fits(allowed)) // a quick commit of few bytes is no reason to shrink
		if !w.queued {
			// The latency shows how much of the slow commits was a queue.
			w.size = max(w.size, w.slow.largest.fits(allowed))
		}
		w.slow = slowRun{}
		return
	}

	w.size = min(uint64(headroom*float64(latest.fits(allowed))), f.Ahead)
	if w.slow.largest.bytes == 0 || now >= w.until {
		w.slow = slowRun{began: now}
	}
	if w.since == 0 || now >= w.until {
		w.since = now
	}
	sent := now - took
	w.saturated = sent >= w.since
	w.until = now + windowMemory
	if latest.bytes > w.slow.largest.bytes {
		w.slow.largest = latest
	}
	if sent > w.slow.began+allowed {
		w.slow.probing = true
	}
}

// allowed returns the time from which a commit is too slow.
func (w *Window) allowed() time.Duration { return queueTime + lightCommits*w.light }

// slowRun describes consecutive commits that have taken too long.
type slowRun struct {
	began   time.Duration
	largest sample
	probing bool
}

// A sample is a commit, with the bytes that were in flight up to its last command.
type sample struct {
	bytes uint64
	took  time.Duration
}

// fits returns the bytes that would be committed in the allowed time.
func (s sample) fits(allowed time.Duration) uint64 {
	return uint64(float64(s.bytes) * min(float64(allowed)/float64(max(s.took, 1)), growthMax))
}

// Room returns what the window allows, given the bytes in flight and the current time of a commit.
func (w *Window) Room(now time.Duration, pendingBytes uint64, commit time.Duration) Room {
	// The part of a commit's time that the queue takes may double before the window reacts.
	r := Room{pending: pendingBytes, queued: w.queued, wait: commit + max(commit-w.light, 0)}
	switch {
	case now >= w.until:
		// A commit behind a queue is already too slow. Further bursts must not join that queue until it has ended.
		if w.queued && commit > w.allowed() {
			r.size = max(w.size, windowBytesMin)
		}
	case w.slow.probing:
		r.size = windowBytesMin
	default:
		r.size = max(w.size, windowBytesMin)
		if w.saturated {
			r.light = w.light
			r.full = w.allowed()
		}
	}
	return r
}

// Room is what a [Window] allows at one moment. The zero value allows everything.
type Room struct {
	pending, size uint64 // a size of zero is no bound
	queued        bool
	wait          time.Duration // for a command that has to queue
	// A saturated window takes light if it is empty, and up to full more. Otherwise both are zero.
	light, full time.Duration
}

// Open reports whether another command may be sent.
func (r *Room) Open() bool { return r.size == 0 || r.pending < r.size }

// InTime reports whether the next command would be committed in the time that its caller has left. The first one in flight
// always counts as in time, so that its commit shows when a queue is gone.
func (r *Room) InTime(left time.Duration) bool {
	queues := r.pending >= windowBytesMin || (r.queued && r.pending > 0)
	return !queues || r.wait == 0 || left >= max(r.wait, r.drainTime())
}

// drainTime returns the time for the bytes in a saturated window, or zero. The latest commit does not show it: once the queue has
// drained, that one is quick, and would let the window fill with commands that have almost no time left.
func (r *Room) drainTime() time.Duration {
	if r.full == 0 {
		return 0
	}
	used := min(float64(r.pending)/float64(r.size), 1)
	return r.light + time.Duration(fullMargin*used*float64(r.full))
}
