package sim

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// disk is the storage of a replica.
type disk struct {
	device
	*twin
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
	told     uint64 // the replica knows that these are durable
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
	if h.writes.told == h.writes.submitted {
		h.writes.busySince = h.clock.delivered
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
		h.w.checker.OnSnapshotFailed(h.index, &wr.Chunk.Snapshot)
	}
	return nil
}

// startSync begins a sync of all that is appended; none may be under way. It reports
// whether the sync has already ended.
func (d *disk) startSync(h *host) bool {
	h.writes.syncing = h.writes.appended
	t := d.takes(h.w, h.writes.bytes)
	h.w.spending.workNanos = max(h.w.spending.workNanos, t)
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

// tellFailure tells the replica that a sync failed. The process has to end, and starts
// again later on a disk that may have lost something.
func (h *host) tellFailure() {
	w := h.w
	h.writes.failed = false
	h.replica.Completed(h.writes.syncing, errSync)
	if w.failure != nil {
		return
	}
	if h.replica.Halted() == nil {
		w.failAt(Safety, h.index, PropertySync, "the replica did not halt after a failed sync")
		return
	}
	w.fault(FaultDiskFail)
	w.tell(TraceEvent{
		Kind: TraceFault, Replica: h.index, Words: [4]uint64{uint64(FaultDiskFail)}, Detail: replicaText(uint64(h.id)) + ", a sync failed",
	})
	h.linger()
	why := downPower
	if h.disk.log != nil && w.source.Chance(h.disk.stream, 1, 2) {
		why = downCrash // the next process can read what the disk may not have
	}
	h.stop(why, h.disk.stream)
	w.queue.push(w.now+w.nemesis.duration(), eventStart, uint8(h.index), h.incarnation)
}
