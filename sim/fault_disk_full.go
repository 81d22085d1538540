package sim

import (
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// This file injects the rare fault disk-full. It limits the capacity of one replica's disk for a while. Log writes that do
// not fit then wait until the fault ends, and snapshot writes fail. Nothing that is already on the disk is lost.
//
// The capacity is the field Room of the simulated files: the most bytes that they may have in all, or zero for no limit. This
// file only begins the fault. disk.retry ends it, by setting Room to zero and appending the writes that have waited:
//
//	fill                           sets Room, and sets disk.fullUntil to a drawn time
//	each tick of the replica       calls disk.retry, which ends the fault once fullUntil has been reached
//	the end of all faults          sets fullUntil to zero, and calls disk.retry
//
// For example, a disk holds 200 KiB when the fault begins, and 3 KiB of free space are drawn. Its files may then grow to
// 203 KiB, so an append of 1 KiB may still succeed, while a snapshot of 50 KiB fails.

// fullDiskFreeBytesMax is the most free space that the fault leaves.
const fullDiskFreeBytesMax = 64 << 10

// fill makes the disk of the replica at position v nearly full for a while.
func (m *rareFaults) fill(v int) {
	w := m.w
	disk := &w.hosts[v].disk
	if disk.log == nil {
		return // the simulator cannot reach the files of a user's Disk
	}
	if disk.nearlyFull() {
		return // the fault is already in effect
	}

	nanos := m.duration()
	disk.fullUntil = w.now + nanos
	freeBytes := w.source.ChooseLog(m.victims, 1, fullDiskFreeBytesMax) // victims is a random stream
	capacityBytes := disk.log.Files.Used() + int64(freeBytes)
	disk.log.Files.Room = capacityBytes

	// Count the fault, and show its beginning in the trace. Its exact end depends on the replica's ticks, so until is never,
	// and the trace shows the end once inEffect returns false.
	w.fault(scenario.FaultDiskFull)
	fault := lastingFault{
		kind:     scenario.FaultDiskFull,
		replica:  v,
		what:     show.Replica(uint64(v) + 1),
		until:    never,
		inEffect: disk.nearlyFull,
	}

	// The trace event also carries the affected replicas, as a bit set by position, and the drawn duration.
	affected := uint64(1) << v
	w.emitLasting(fault, [2]uint64{affected, nanos})
}

// sawWrite is called for each write of a replica. In half of the cases, it fills a disk just as a huge snapshot (64 KiB or
// more) begins to arrive, because the two would hardly ever coincide by chance. It does nothing once the faults have stopped.
func (m *rareFaults) sawWrite(h *host, wr *replica.Write) {
	beginsHugeSnapshot := wr.ChunkSet && wr.Chunk.Offset == 0 && wr.Chunk.Snapshot.Size >= hugeBytes
	if !beginsHugeSnapshot || m.stopped || !m.w.scenario.Faults.Has(scenario.FaultDiskFull) {
		return
	}
	if m.w.source.Chance(m.victims, 1, 2) {
		m.fill(h.index)
	}
}
