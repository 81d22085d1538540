package sim

import (
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// disk is the storage of a replica.
type disk struct {
	device
	*shadowedStorage
	// Until savesFailUntil no snapshot can be saved. If unreadable, the snapshot that is
	// to be restored cannot be read.
	savesFailUntil uint64
	fullUntil      uint64 // there is little room
	unreadable     bool
	saveFailed     bool // the last one could not be saved
}

// writes tracks the writes that a process has given to its disk, by Seq:
//
//	told <= synced <= syncing <= appended
type writes struct {
	reported uint64 // the replica knows that these are durable
	synced   uint64
	syncing  uint64 // equal to synced: no sync is under way
	appended uint64
	bytes    uint64 // appended since the last sync began
	// submitted is the last write that the replica has handed over, and waiting are those after appended, for which
	// there was no room.
	submitted uint64
	waiting   []*replica.Write
	failing   bool // the next sync fails
	failed    bool // the sync under way has ended with an error
	// Since its tick busySince the replica has had writes that it does not know to be durable; busyTicksMax is the longest such time.
	busySince, busyTicksMax uint64
}

// append takes a write. It is not durable before a sync. If the disk has no room, the write waits, and
// with it those that follow.
func (d *disk) append(h *host, wr *replica.Write) {
	if h.writes.reported == h.writes.submitted {
		h.writes.busySince = h.clock.Delivered
	}
	h.writes.submitted++
	if next := h.writes.submitted; wr.Seq != next {
		h.w.failAt(Safety, h.index, PropertyWriteOrder, fmt.Sprintf("write %d is submitted, but write %d is the next one", wr.Seq, next))
		return
	}
	if len(h.writes.waiting) > 0 || errors.Is(d.take(h, wr), replica.ErrFull) {
		if len(h.writes.waiting) == 0 {
			h.w.mark(check.MarkDiskFull)
		}
		h.writes.waiting = append(h.writes.waiting, wr)
	}
}

// take appends a write to the log, if there is room.
func (d *disk) take(h *host, wr *replica.Write) error {
	if err := d.Append(wr); err != nil {
		return err
	}
	h.writes.appended = wr.Seq
	h.writes.bytes += wr.Bytes()
	if wr.SnapshotFailed {
		h.monitor.snapshotRejected(&wr.Chunk.Snapshot)
	}
	return nil
}

// startSync begins a sync of all that is appended; none may be under way. It reports
// whether the sync has already ended.
func (d *disk) startSync(h *host) bool {
	h.writes.syncing = h.writes.appended
	t := d.takes(h.w, h.writes.bytes)
	h.w.workNanos = max(h.w.workNanos, t)
	h.writes.bytes = 0
	if t == 0 {
		d.endSync(h)
		return true
	}
	d.plan(h, eventDisk, t)
	return false
}

// endSync makes durable what is being synced. If the process is paused, its disk goes on
// and the completion waits.
func (d *disk) endSync(h *host) {
	if h.writes.failing && d.failSync(h.writes.syncing) {
		h.writes.failing, h.writes.failed = false, true
		return
	}
	if err := d.memory.Sync(h.writes.syncing); err != nil {
		h.w.failAt(Safety, h.index, PropertySync, err.Error())
		return
	}
	if d.Sync(h.writes.syncing) != nil {
		return
	}
	h.writes.synced = h.writes.syncing
	h.w.emit(TraceDurable, h.index, h.writes.synced, 0, 0, 0)
}

// errSync is the error of a sync that failed.
var errSync = errors.New("sim: sync failed")

// reportSyncError notifies the replica that the sync in flight has failed.
func (h *host) reportSyncError() {
	h.writes.failed = false
	h.replica.Completed(h.writes.syncing, errSync)
	h.w.faults.handleError(h, failedSync, errSync)
}

// retry appends the writes for which there was no room, once there is. It is called with each tick.
func (d *disk) retry(h *host) {
	if d.log == nil || d.log.Files.Room == 0 && len(h.writes.waiting) == 0 {
		return
	}
	if h.w.now >= d.fullUntil {
		d.log.Files.Room = 0
	}
	for h.replica != nil && len(h.writes.waiting) > 0 && h.w.failure == nil {
		if errors.Is(d.take(h, h.writes.waiting[0]), replica.ErrFull) {
			return
		}
		h.writes.waiting = h.writes.waiting[1:]
		if len(h.writes.waiting) == 0 {
			h.w.mark(check.MarkDiskFullOver)
		}
	}
}

// storage is the disk of a replica, with the faults of saving and reading snapshots.
type storage struct {
	replica.Storage
	h *host
}

var (
	errNoSpace    = errors.New("sim: no space left for a snapshot")
	errUnreadable = errors.New("sim: snapshot cannot be read")
)

// SaveSnapshot implements replica.Storage.
func (s storage) SaveSnapshot(snap *core.Snapshot, src io.WriterTo) error {
	if s.h.w.now < s.h.disk.savesFailUntil {
		src = cutOff{}
	}
	return s.Storage.SaveSnapshot(snap, src)
}

// OpenSnapshot implements replica.Storage.
func (s storage) OpenSnapshot(snap *core.Snapshot) (io.ReadCloser, error) {
	switch {
	case !s.h.disk.unreadable:
	case s.h.w.source.Chance(s.h.w.stream("mishap/open", 0, 0), 1, 4):
		return nil, errUnreadable
	default:
		return io.NopCloser(cannotRead{}), nil
	}
	return s.Storage.OpenSnapshot(snap)
}

// ReadSnapshot implements replica.Storage. A step with proposals can read everything: if the replica halted then, the
// simulator could not tell which entries they became.
func (s storage) ReadSnapshot(snap *core.Snapshot, offset uint64, p []byte) (int, error) {
	if s.h.unsendable && !s.h.proposing {
		return 0, errUnreadable
	}
	return s.Storage.ReadSnapshot(snap, offset, p)
}

// cutOff is a stream that ends too early, because there is no space left.
type cutOff struct{}

func (cutOff) WriteTo(w io.Writer) (int64, error) {
	n, _ := w.Write(make([]byte, 10))
	return int64(n), errNoSpace
}

// cannotRead is a stream that cannot be read.
type cannotRead struct{}

func (cannotRead) Read([]byte) (int, error) { return 0, errUnreadable }
