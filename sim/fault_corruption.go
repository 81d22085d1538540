package sim

import (
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Damage to what is durable. It falls on a replica that has lost power, and shows when the replica starts
// again:
//
//	disk-sector    a sector is zero, garbage, or has one other bit. Every storage has to find
//	               out, and ours rebuilds the sector, or does without.
//	disk-sectors   several sectors in a row, in the log
//	disk-tail      all that follows some place of the log
//
// The second and third kind may take away a whole file instead, or its end, as the repair of a file system does.
//
// There is a budget: the others must still be able to send again what is lost, and a leader to be elected
// (check.MayStall). What would go beyond that is a single sector instead, unless the scenario says Beyond: then a
// cluster may stop for good, but must not lie.
//
// The last frames of a log are left alone by the second and third kind where a storage cannot know that they
// were durable: package wal says how many bytes those are, and its tests count them. There are none if the process has
// closed the log before.

// damage stops the process of a replica, and damages its disk.
func (m *rareFaults) damage(v int, kind FaultKind) {
	w := m.w
	h := &w.hosts[v]
	if h.replica == nil || h.disk.log == nil || h.disk.log.Files.Room > 0 || m.loss.stage != lossOver && v == m.loss.victim {
		return
	}
	unsynced := h.disk.memory.Clone()
	if w.source.Chance(w.stream("damage/closed", 0, 0), 1, 4) {
		h.stop(downOrderly)
		unsynced = h.disk.memory.Clone() // all is synced now
	} else {
		h.stop(downPower)
	}
	w.queue.push(w.now+m.duration(), eventStart, uint8(v), h.incarnation)
	if w.failure != nil {
		return
	}
	for _, k := range []FaultKind{kind, FaultDiskSector} {
		files := h.disk.log.Files.Clone()
		simdisk.Corrupt(w.source, files, simdisk.Corruption(k-FaultDiskSector), m.victims)
		if m.acceptDamage(h, files, unsynced, k) {
			w.fault(kind)
			w.emitFault(v, uint64(kind), 0, 1<<v, 0, false, show.Replica(uint64(v)+1))
			return
		}
	}
}

// bears reports whether the damaged files may be those of h from now on, and has its memory hold what is left. unsynced
// is the memory from before the power loss: what has survived that by chance may be lost without a word. A storage that
// loses anything else to a single damaged sector, and does not say so, fails the run.
func (m *rareFaults) acceptDamage(h *host, files *vfs.Mem, unsynced *replica.Memory, kind FaultKind) bool {
	w, t := m.w, h.disk.shadowedStorage
	before, err := t.memory.Clone().Open()
	if err != nil {
		_ = t.fail("no replica can open what was written to the storage: %v", err)
		return false
	}
	own := t.log.On(files.Clone())
	found, err := own.Open()
	_, _, survived := simdisk.Survivors(unsynced, &found.State)
	told := simdisk.ReportsLoss(&found)
	switch {
	case err != nil && kind == FaultDiskSector:
		_ = t.fail("after damage to one sector the storage does not open: %v", err)
		return false
	case err != nil:
		return false
	case simdisk.SameState(&found.State, &before.State):
		t.log.Put(files)
		return true
	case told && found.State.HardState.Missing.UpToDate(simdisk.EndOf(&before.State)):
	case survived:
		t.log.Put(files)
		return t.adopt(own, &found) == nil
	case kind == FaultDiskSector:
		_ = t.fail("after damage to one sector the storage opens with %s%s, and says that up to %v is missing; want %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), found.State.HardState.Missing, simdisk.StateText(&before.State))
		return false
	case t.closed:
		_ = t.fail("after the storage was closed and then damaged, it opens with %s%s, and says that up to %v is missing; want %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), found.State.HardState.Missing, simdisk.StateText(&before.State))
		return false
	case !told && simdisk.KnownDurable(files):
		_ = t.fail("frames of the log cannot be read, and later ones say that they were durable, but the storage opens with %s%s, and says that nothing is missing; want %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&before.State))
		return false
	default:
		return false // the last frames
	}
	if !w.scenario.Beyond {
		standings := w.checker.Standings()
		for i := range standings {
			o := &w.hosts[i]
			standings[i].Up = !o.out && !o.lost && !o.retired && i < w.installed
		}
		standings[h.index].Last, standings[h.index].Missing = simdisk.EndOf(&found.State), found.State.HardState.Missing
		if w.options.ChecksOff || check.MayStall(standings, check.AllLinks(len(standings))) {
			return false
		}
	}
	if err := t.adopt(own, &found); err != nil {
		_ = t.fail("the storage opens, and its snapshot does not: %v", err)
		return false
	}
	t.log.Put(files)
	h.torn = true
	return true
}

// sawWrite fills a disk just when a large snapshot begins to arrive there: otherwise that hardly ever meets.
func (m *rareFaults) sawWrite(h *host, wr *replica.Write) {
	if wr.ChunkSet && wr.Chunk.Offset == 0 && wr.Chunk.Snapshot.Size >= hugeBytes && !m.stopped &&
		m.w.scenario.Faults.Has(FaultDiskFull) && m.w.source.Chance(m.victims, 1, 2) {
		m.fill(h.index)
	}
}

// fill leaves little room on a disk for a while. What the replica writes waits, or fails if it is a snapshot.
func (m *rareFaults) fill(v int) {
	w := m.w
	d := &w.hosts[v].disk
	if d.log == nil || d.log.Files.Room > 0 {
		return
	}
	nanos := m.duration()
	d.fullUntil = w.now + nanos
	d.log.Files.Room = d.log.Files.Used() + int64(w.source.ChooseLog(m.victims, 1, 64<<10))
	w.fault(FaultDiskFull)
	w.emitFault(v, uint64(FaultDiskFull), 0, 1<<v, nanos, false, show.Replica(uint64(v)+1)+", for "+show.Seconds(nanos))
}
