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

// disk appends the replica's writes to the log and syncs them. Writes that arrive during one fsync share the next.
type disk struct {
	storage  *wal.Log
	inbox    *inbox
	queue    queue[*replica.Write]
	logger   *slog.Logger
	identity *identity
	versions *versions
	recorded uint32 // the cluster version in the identity file
	// A snapshot is due when the log has grown by logBytesMax or by the size of the latest snapshot, whichever is
	// larger. written is the log's byte count when the last snapshot was requested.
	logBytesMax   int64
	snapshotBytes atomic.Int64
	written       int64

	measure *Measures
	full    atomic.Bool
}

// DiskStatus describes a replica's disk.
type DiskStatus struct {
	// Full is set while the disk is out of space. Writes wait until space is freed.
	Full bool
	// SnapshotBytes is the uncompressed size of the latest snapshot.
	SnapshotBytes int64
}

func (d *disk) status() DiskStatus { return DiskStatus{d.full.Load(), d.snapshotBytes.Load()} }

// setFull records whether the disk is full, and logs each change.
func (d *disk) setFull(full bool) {
	if d.full.Swap(full) == full {
		return
	}
	if full {
		d.logger.Error("the disk is full; writes wait until space is freed")
	} else {
		d.logger.Info("the disk has free space again")
	}
}

// fullRetry is the interval between write attempts while the disk is full.
const fullRetry = 100 * time.Millisecond

// run returns when the queue is closed or the disk has failed.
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

// write makes as many writes durable as fit on the disk, and returns their number.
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
	d.inbox.complete(seq, nil) // returns ownership of the writes to the replica
	return n, err
}

// queue passes items from the loop to one other goroutine, which takes them in batches.
type queue[T any] struct {
	mu       sync.Mutex
	items    []T
	nonEmpty sync.Cond
	closed   chan struct{}
}

func (q *queue[T]) init() {
	q.nonEmpty.L = &q.mu
	q.closed = make(chan struct{})
}

// add appends items. The caller may reuse the slice.
func (q *queue[T]) add(items []T) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	q.nonEmpty.Signal()
}

// take waits for items and returns all of them. The queue takes over spare as its next buffer.
func (q *queue[T]) take(spare []T) (items []T, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 {
		if isClosed(q.closed) {
			return nil, false
		}
		q.nonEmpty.Wait()
	}
	items, q.items = q.items, spare[:0]
	return items, true
}

// pause sleeps for d. It returns false if the queue is closed first.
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
	q.nonEmpty.Broadcast()
}
