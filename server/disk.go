package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resources"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// disk appends the replica's writes to the log and syncs them. Writes that arrive during one fsync share the next.
type disk struct {
	s         *Server
	queue     queue[*replica.Write]
	recorded  [2]uint32              // the cluster version and the revision in the identity file
	tickKept  bool                   // the identity file has the tick
	seq       uint64                 // of the latest durable write
	trimAfter atomic.Pointer[uint64] // see orderTrim; the loop gives one order at a time

	history         atomic.Uint64 // see loop.noteHistory
	historyRecorded uint64
	historyRetry    time.Time // after a failure

	gate       shortage.Gate
	receiveErr atomic.Pointer[error] // of the latest snapshot from a leader, while the replica needs one
}

// DiskStatus describes a replica's disk.
type DiskStatus struct {
	// Full is set while the log or a snapshot lacks disk space or a file descriptor. The replica waits until it has them.
	Full bool
	// SnapshotBytes is the uncompressed size of the latest snapshot.
	SnapshotBytes int64
}

func (d *disk) status() DiskStatus { return DiskStatus{d.s.shortages.Any(), d.s.snapshotBytes.Load()} }

// run returns when the queue is closed or the disk has failed.
func (d *disk) run() {
	var writes []*replica.Write
	for open := true; ; {
		if writes, open = d.queue.take(writes); !open {
			return
		}

		var pause time.Duration
		for left := writes; len(left) > 0; {
			n, err := d.write(left)
			left = left[n:]
			if err == nil {
				continue
			}
			if !errors.Is(err, replica.ErrFull) {
				d.s.inbox.complete(0, err)
				return
			}
			d.s.shortages.Set(shortage.Log, true)
			if pause == 0 {
				d.s.logger.Warn("a write to the log waits", "error", err)
			}
			pause = shortage.Retry(pause)
			if !d.queue.pause(pause) {
				return
			}
		}
		d.s.shortages.Set(shortage.Log, false)

		err := d.tidy(len(writes) == 0)
		if err != nil {
			d.s.inbox.complete(0, err)
			return
		}
	}
}

// orderTrim has the spare segments returned to the file system, once the writes up to a Seq are durable.
func (d *disk) orderTrim(after uint64) {
	d.trimAfter.Store(&after)
	d.queue.wake()
}

// tidy carries out an order to trim. If the goroutine was woken without writes, it reports the log's usage again, and lets
// the log retry a failed preallocation.
func (d *disk) tidy(woken bool) (err error) {
	storage := d.s.storage
	after := d.trimAfter.Load()
	trims := after != nil && *after <= d.seq
	switch {
	case trims:
		d.trimAfter.Store(nil)
		err = storage.Trim()
	case !woken:
		return nil
	case storage.Usage().Full:
		err = storage.Sync(d.seq)
	}

	d.s.inbox.noteUsage(storage.Usage(), trims)
	d.s.inbox.process()
	return err
}

// write makes as many writes durable as fit on the disk, and returns their number.
func (d *disk) write(writes []*replica.Write) (n int, err error) {
	s := d.s
	if err := d.recordIdentity(writes); errors.Is(err, vfs.ErrFull) || resources.OutOfDescriptors(err) {
		return 0, fmt.Errorf("%w: %w", replica.ErrFull, err)
	} else if err != nil {
		return 0, err
	}
	for n < len(writes) && err == nil {
		if err = d.append(writes[n]); err == nil {
			n++
		}
	}
	if n == 0 || (err != nil && !errors.Is(err, replica.ErrFull)) {
		return 0, err
	}
	seq := writes[n-1].Seq
	begin := time.Now()
	if err := s.storage.Sync(seq); err != nil {
		return 0, err
	}
	if !s.markers && slices.ContainsFunc(writes[:n], func(w *replica.Write) bool { return w.PublishSet }) {
		_ = s.dir.Update(func(i *datadir.Identity) { i.Markers = false }) // on failure, older builds merely stay locked out
	}
	s.measures.Syncs.Add(time.Since(begin), 1)
	d.seq = seq
	usage := s.storage.Usage()
	s.measures.LogBytes.Store(usage.Written - usage.Skipped)
	s.inbox.noteUsage(usage, false)
	s.inbox.complete(seq, nil) // returns ownership of the writes to the replica
	return n, err
}

// recordIdentity updates the identity file before the log holds anything that depends on it.
func (d *disk) recordIdentity(writes []*replica.Write) error {
	if needs := [2]uint32{d.s.versions.required.Load(), d.s.versions.revision.Required()}; needs != d.recorded {
		if err := d.s.dir.Require(needs[0], needs[1]); err != nil {
			return err
		}
		d.recorded = needs
	}
	if d.s.markers && slices.ContainsFunc(writes, func(w *replica.Write) bool { return w.PublishSet && w.Publish.IsMarker() }) {
		if err := d.s.dir.Update(func(i *datadir.Identity) { i.Markers = true }); err != nil {
			return err
		}
	}
	d.recordHistory()
	// Until a leader has accepted this replica, its tick may be a mistake that the operator can still correct.
	if d.tickKept || !slices.ContainsFunc(writes, (*replica.Write).ChangesLog) {
		return nil
	}
	err := d.s.dir.Update(func(i *datadir.Identity) { i.Tick = d.s.config.Tick })
	d.tickKept = err == nil
	return err
}

// historyPause follows a failure to record the history ID, which the log does not depend on.
const historyPause = 10 * time.Second

func (d *disk) recordHistory() {
	history := d.history.Load()
	if history == d.historyRecorded || time.Now().Before(d.historyRetry) {
		return
	}

	if err := d.s.dir.RecordHistory(history); err != nil {
		d.s.logger.Warn("cannot record the history ID", "error", err, "retry", historyPause)
		d.historyRetry = time.Now().Add(historyPause)
		return
	}
	d.historyRecorded = history
}

// append appends a write, and notices if a snapshot from the leader cannot be stored.
func (d *disk) append(w *replica.Write) error {
	s := d.s
	if w.Fetch != nil {
		return d.fetch(w)
	}
	if !w.ChunkSet {
		if len(w.Entries) > 0 {
			d.needsNoSnapshot()
		}
		return s.storage.Append(w)
	}

	if err := s.storage.Append(w); err != nil {
		return err
	}
	if w.Chunk.Offset == 0 {
		d.gate.Begin()
	}
	if errors.Is(w.ChunkErr, vfs.ErrFull) {
		d.gate.Starve()
		s.shortages.Set(shortage.Receive, true)
	}

	switch {
	case w.SnapshotFailed:
		cause := cmp.Or(w.ChunkErr, errSnapshotRejected)
		d.receiveErr.Store(&cause)
		pause := d.gate.Close(w.Chunk.Snapshot.Size)
		s.logger.Error("cannot store the leader's snapshot", "error", cause, "retry", pause)
	case w.Chunk.Last:
		d.needsNoSnapshot()
	}
	return nil
}

var errSnapshotRejected = errors.New("the storage has rejected it; it may not match its checksum")

// needsNoSnapshot forgets the failures to receive one.
func (d *disk) needsNoSnapshot() {
	d.s.shortages.Set(shortage.Receive, false)
	d.receiveErr.Store(nil)
	d.gate.Reset()
}

// queue passes items from the loop to one other goroutine, which takes them in batches.
type queue[T any] struct {
	mu       sync.Mutex
	items    []T
	woken    bool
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

// wake makes take return even if there are no items.
func (q *queue[T]) wake() {
	q.mu.Lock()
	q.woken = true
	q.mu.Unlock()
	q.nonEmpty.Signal()
}

// take waits for items and returns all of them. The queue takes over spare as its next buffer.
func (q *queue[T]) take(spare []T) (items []T, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 && !q.woken {
		if isClosed(q.closed) {
			return nil, false
		}
		q.nonEmpty.Wait()
	}
	q.woken = false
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
