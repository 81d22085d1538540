package sim

import (
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
)

// This file injects the rare fault disk-full. It limits the capacity of one replica's disk for a while. Log writes that do
// not fit then wait until the fault ends, and snapshot writes fail. Nothing that is already on the disk is lost.
//
// For example, a disk holds 200 KiB when the fault begins, and 3 KiB of free space are drawn. Its files may then grow to
// 203 KiB, so an append of 1 KiB may still succeed, while a snapshot of 50 KiB fails.

// fullDiskFreeBytesMax is the most free space that the fault leaves.
const fullDiskFreeBytesMax = 64 << 10

// fill makes the disk of the replica at position v nearly full for a while.
func (m *rareFaults) fill(v int) {
	w := m.w
	d := &w.hosts[v].disk
	if d.log == nil {
		return // the simulator cannot reach the files of a user's Disk
	}
	if d.log.Files.Room > 0 {
		return // Room is the capacity, and zero means unlimited, so the fault is already in effect
	}

	nanos := m.duration()
	d.fullUntil = w.now + nanos
	freeBytes := w.source.ChooseLog(m.victims, 1, fullDiskFreeBytesMax)
	d.log.Files.Room = d.log.Files.Used() + int64(freeBytes)

	w.fault(FaultDiskFull)
	w.emitLasting(lastingFault{kind: FaultDiskFull, replica: v, what: show.Replica(uint64(v) + 1), until: never,
		inEffect: d.nearlyFull}, [2]uint64{1 << v, nanos})
}

// sawWrite implements writeObserver. In half of the cases, it fills a disk just as a huge snapshot begins to arrive, because
// the two would hardly ever coincide by chance.
func (m *rareFaults) sawWrite(h *host, wr *replica.Write) {
	beginsHugeSnapshot := wr.ChunkSet && wr.Chunk.Offset == 0 && wr.Chunk.Snapshot.Size >= hugeBytes
	if !beginsHugeSnapshot || m.stopped || !m.w.scenario.Faults.Has(FaultDiskFull) {
		return
	}
	if m.w.source.Chance(m.victims, 1, 2) {
		m.fill(h.index)
	}
}
