package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Corruption of durable data hits a replica that is down, and shows when it restarts:
//
//	disk-sector   One sector is zeroed, overwritten, or has a bit flipped. Every storage must detect
//	              that; package wal rebuilds the sector, or does without it.
//	disk-sectors  Several consecutive sectors of the log are corrupt.
//	disk-tail     The log is corrupt from some point on.
//
// The last two may instead remove or truncate a whole file, as fsck does.
//
// The damage is limited: the peers must still have what is lost, and a leader must still be electable (see
// check.MayStall). Damage beyond that is replaced by a single sector, unless Scenario.Beyond is set. The cluster may
// then stall permanently, but must not give wrong answers.
//
// The last two kinds spare the final frames of a log if the storage cannot know that they were durable. Package wal
// documents and tests how many bytes that is; after a clean shutdown there are none.

// damage stops a replica's process and corrupts its disk.
func (m *rareFaults) damage(v int, kind FaultKind) {
	w := m.w
	h := &w.hosts[v]
	if h.replica == nil || h.disk.log == nil || h.disk.log.Files.Room > 0 ||
		(m.loss.stage != lossOver && v == m.loss.victim) {
		return
	}
	unsynced := h.disk.memory.Clone()
	if w.source.Chance(w.stream("damage/closed", 0, 0), 1, 4) {
		h.stop(downOrderly)
		unsynced = h.disk.memory.Clone() // everything is synced now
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
			w.emitFault(v, uint64(kind), 0, 1<<v, 0, show.Replica(uint64(v)+1))
			return
		}
	}
}

// acceptDamage gives h the corrupt files, updates the shadow, and returns true. It returns false if the damage is too much for
// this run, or if the storage has failed the run by what it makes of it. unsynced is the shadow from before the power loss.
func (m *rareFaults) acceptDamage(h *host, files *vfs.Mem, unsynced *replica.Memory, kind FaultKind) bool {
	w, t := m.w, h.disk.shadowedStorage
	before, err := t.memory.Clone().Open()
	if err != nil {
		_ = t.fail("no replica can open what was written to the storage: %v", err)
		return false
	}

	// Open a copy, because a start repairs the files.
	damage := simdisk.Damage{Files: files, OneSector: kind == FaultDiskSector, Closed: t.closed, Before: &before.State,
		Unsynced: unsynced, Exemptions: &w.result.Exemptions}
	own := t.log.On(files.Clone())
	found, err := own.Open()
	effect, err := t.log.JudgeDamage(&damage, &found, err)
	if err != nil {
		_ = t.fail("%v", err)
		return false
	}

	switch effect {
	case simdisk.DamageIntolerable:
		return false
	case simdisk.DamageHarmless:
		t.log.Put(files)
		return true
	case simdisk.DamageLosesUnsynced:
		t.log.Put(files)
		return t.adopt(own, &found) == nil
	}

	// JudgeDamage has checked that the storage keeps what the damage has spared, so a storage cannot escape from a fault by
	// discarding more.
	if !w.scenario.Beyond && !m.survivable(h, &found.State) {
		w.excuse(exempt.DamageBeyondQuorum)
		return false
	}
	if err := t.adopt(own, &found); err != nil {
		_ = t.fail("the storage opens, and its snapshot does not: %v", err)
		return false
	}
	t.log.Put(files)
	h.torn = true
	if end := simdisk.EndOf(&before.State); spec.UpToDate(end, h.tornEnd) {
		h.tornEnd = end
	}
	return true
}

// survivable reports whether a leader could be elected once all replicas are up, if h had only the given state.
func (m *rareFaults) survivable(h *host, state *core.State) bool {
	w := m.w
	if w.options.ChecksOff {
		return false // only the checker knows the standings
	}

	standings := w.checker.Standings()
	for i := range standings {
		o := &w.hosts[i]
		standings[i].Up = !o.out && !o.lost && !o.retired && i < w.installed
	}
	standings[h.index].Last = simdisk.EndOf(state)
	standings[h.index].Missing = state.HardState.Missing
	return !check.MayStall(standings, check.AllLinks(len(standings)))
}

// sawWrite implements writeObserver. It fills a disk just as a large snapshot begins to arrive, because the two would
// hardly ever coincide by chance.
func (m *rareFaults) sawWrite(h *host, wr *replica.Write) {
	if wr.ChunkSet && wr.Chunk.Offset == 0 && wr.Chunk.Snapshot.Size >= hugeBytes && !m.stopped &&
		m.w.scenario.Faults.Has(FaultDiskFull) && m.w.source.Chance(m.victims, 1, 2) {
		m.fill(h.index)
	}
}

// fill makes a disk nearly full for a while. Log writes then wait, and snapshot writes fail.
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
	w.emitLasting(lastingFault{kind: FaultDiskFull, replica: v, what: show.Replica(uint64(v) + 1), until: never,
		inEffect: d.nearlyFull}, [2]uint64{1 << v, nanos})
}
