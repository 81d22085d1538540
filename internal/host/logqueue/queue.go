// Package logqueue keeps a slow or blocked log from delaying the work that it describes. Lines wait in a bounded queue,
// and a goroutine writes them in order. That goroutine exists only while there are lines, so a queue needs no Close.
package logqueue

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// bytesMax bounds a queue. Beyond it the oldest lines are dropped, because the latest ones explain an exit.
	bytesMax = 1 << 20
	// lineBytes is roughly what a line occupies besides its text.
	lineBytes = 256
	// flushTime bounds the wait of Flush.
	flushTime = time.Second
	// settleTime bounds the wait of Settle.
	settleTime = 50 * time.Millisecond
	// lastLines is how many lines Flush keeps if the log is too slow for all of them.
	lastLines = 4
)

// Queue holds the lines that have not been written yet. The zero value is empty. It is safe for concurrent use.
type Queue struct {
	dropped atomic.Uint64

	mu    sync.Mutex
	lines []line
	bytes int           // of lines
	idle  chan struct{} // closed when the goroutine exits; nil if there is none
	began time.Time     // when the goroutine took its current line

	unreported uint64 // dropped lines that the log has not mentioned yet
}

type line struct {
	write func()
	bytes int
	// reportGap writes that n lines before this one are missing.
	reportGap func(n uint64)
}

// Dropped returns the number of lines that were never written, because the log was too slow.
func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

func (q *Queue) add(l line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l.bytes += lineBytes
	for len(q.lines) > 0 && q.bytes+l.bytes > bytesMax {
		q.dropOldest()
	}
	q.lines = append(q.lines, l)
	q.bytes += l.bytes

	if q.idle == nil {
		q.idle = make(chan struct{})
		q.began = time.Now()
		go q.run()
	}
}

func (q *Queue) takeOldest() line {
	l := q.lines[0]
	q.lines[0] = line{}
	q.lines = q.lines[1:]
	q.bytes -= l.bytes
	return l
}

func (q *Queue) dropOldest() {
	q.takeOldest()
	q.unreported++
	q.dropped.Add(1)
}

func (q *Queue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		l, gap := q.takeOldest(), q.unreported
		q.unreported = 0
		q.began = time.Now()
		q.mu.Unlock()

		if gap > 0 {
			l.reportGap(gap)
		}
		l.write()
		q.mu.Lock()
	}
	close(q.idle)
	q.idle = nil
}

// Flush waits up to a second for the queued lines to be written. Call it before an exit. If the log needs more than half of
// that time, Flush skips to the last lines.
func (q *Queue) Flush() {
	if q.await(flushTime / 2) {
		return
	}

	q.mu.Lock()
	for len(q.lines) > lastLines {
		q.dropOldest()
	}
	q.mu.Unlock()
	q.await(flushTime / 2)
}

// Settle waits briefly for the queued lines to be written, and drops none. It is for goroutines that a replica does not need.
func (q *Queue) Settle() { q.await(settleTime) }

// await reports whether the queue has become empty within limit. It does not wait for a log that is evidently blocked.
func (q *Queue) await(limit time.Duration) bool {
	q.mu.Lock()
	idle, began := q.idle, q.began
	q.mu.Unlock()
	if idle == nil {
		return true
	}

	timer := time.NewTimer(min(limit, flushTime-time.Since(began)))
	defer timer.Stop()
	select {
	case <-idle:
		return true
	case <-timer.C:
		return false
	}
}
