package server

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// disk writes what the replica submits, and makes it durable: all that has gathered during a sync with the next one.
type disk struct {
	storage  *wal.Log
	inbox    *inbox
	queue    queue[*replica.Write]
	logger   *slog.Logger
	identity *identity
	versions *versions
	recorded uint32 // the cluster version in the identity file
	// After that many bytes of log there is a snapshot, or after as many as the latest one has, if that is more; written is when
	// there was one.
	logBytesMax   int64
	snapshotBytes atomic.Int64
	written       int64

	measure *Measures
	full    atomic.Bool
}

// DiskStatus is what a replica knows about its disk.
type DiskStatus struct {
	// Full: there is no room, and writes wait.
	Full bool
	// SnapshotBytes is the size of the latest snapshot, before it is compressed.
	SnapshotBytes int64
}

func (d *disk) status() DiskStatus { return DiskStatus{d.full.Load(), d.snapshotBytes.Load()} }

// setFull notes whether there is room.
func (d *disk) setFull(full bool) {
	if d.full.Swap(full) == full {
		return
	}
	if full {
		d.logger.Error("the disk is full; writes wait until there is room")
	} else {
		d.logger.Info("the disk has room again")
	}
}

// fullRetry is how long a disk without room is left alone.
const fullRetry = 100 * time.Millisecond

// run ends when the queue is closed, or when the disk has failed.
func (d *disk) run() {
	var writes []*replica.Write
	for open := true; ; {
		if writes, open = d.queue.take(writes); !open {
			return
		}
		for left := writes; len(left) > 0; {
			n, err := d.write(left)
			if left = left[n:]; err == nil {
				continue
			}
			if !errors.Is(err, replica.ErrFull) {
				d.inbox.complete(0, err)
				return
			}
			d.setFull(true)
			if !d.queue.pause(fullRetry) {
				return
			}
		}
		d.setFull(false)
	}
}

// write makes as many of the writes durable as there is room for, and returns how many.
func (d *disk) write(writes []*replica.Write) (n int, err error) {
	if version := d.versions.required.Load(); version > d.recorded {
		if err := d.identity.require(version); errors.Is(err, syscall.ENOSPC) {
			return 0, replica.ErrFull
		} else if err != nil {
			return 0, err
		}
		d.recorded = version
	}
	for n < len(writes) && err == nil {
		if err = d.storage.Append(writes[n]); err == nil {
			n++
		}
	}
	if n == 0 || err != nil && !errors.Is(err, replica.ErrFull) {
		return 0, err
	}
	seq := writes[n-1].Seq
	begin := time.Now()
	if err := d.storage.Sync(seq); err != nil {
		return 0, err
	}
	d.measure.Syncs.Add(time.Since(begin), 1)
	now := d.storage.Written()
	d.measure.LogBytes.Store(now)
	if now-d.written > max(d.logBytesMax, d.snapshotBytes.Load()) {
		d.written = now
		d.inbox.takeSnapshot()
	}
	d.inbox.complete(seq, nil) // from here on the writes are the replica's
	return n, err
}

// queue hands things from the loop to another goroutine, which takes all of them at once.
type queue[T any] struct {
	mu     sync.Mutex
	items  []T
	news   sync.Cond
	closed chan struct{}
}

func (q *queue[T]) init() {
	q.news.L = &q.mu
	q.closed = make(chan struct{})
}

// add appends items, which the caller may use again.
func (q *queue[T]) add(items []T) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	q.news.Signal()
}

// take waits until there is something, and returns it. The spare slice is empty, and used from then on.
func (q *queue[T]) take(spare []T) (items []T, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 {
		if isClosed(q.closed) {
			return nil, false
		}
		q.news.Wait()
	}
	items, q.items = q.items, spare[:0]
	return items, true
}

// pause waits, and reports false if the queue is closed.
func (q *queue[T]) pause(d time.Duration) bool {
	select {
	case <-q.closed:
		return false
	case <-time.After(d):
		return true
	}
}

func (q *queue[T]) close() {
	q.mu.Lock()
	close(q.closed)
	q.mu.Unlock()
	q.news.Broadcast()
}
