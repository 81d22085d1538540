package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// This file injects corruption of durable data. It stops a running replica, and corrupts the files of its write-ahead log (the
// log, for short) before it restarts:
//
//	disk-sector   One sector is zeroed, overwritten, or has a bit flipped.
//	disk-sectors  Several consecutive sectors of the log are corrupt.
//	disk-tail     The log is corrupt from some point on.
//
// The last two may instead remove or truncate a whole file, as fsck does.
//
// Arbitrary corruption can stop any cluster, and a run that then fails has found no bug. So the injector keeps this
// invariant: after a corruption, a correct log can still open and tell what it has lost, and a leader can still be elected
// once all replicas are up. Scenario.Beyond lifts the second condition. The cluster may then stall permanently, but must
// not give wrong answers.
//
// The injector therefore corrupts a copy of the files first. A corruptionOracle opens the log on that copy, checks it, and
// names the effect. The injector only acts on that finding:
//
//	the oracle finds        which means                                      the injector
//	a violation             the log has broken a rule                        fails the run
//	DamageIntolerable       no log could open, or notice the loss            withholds the corruption
//	DamageHarmless          the log recovers the same state                  injects it
//	DamageLosesUnsynced     only writes that were never synced are gone      injects it, and updates the shadow
//	DamageLosesEntries      durable entries are gone, and reported missing   the same if a leader can still be elected,
//	                                                                         and otherwise withholds it
//
// Package simdisk calls a corruption a Damage.
//
// The shadow is a replica.Memory that receives the same writes as the log. Each start of the replica is compared with it, so
// it must lose whatever the log may lose. If the drawn corruption is not injected, one of a single sector is offered instead.
//
// For example, the logs of three voters end at entry 9. A corruption leaves replica 1 with the entries up to 5, and it reports
// those up to 9 as missing. It cannot campaign until it has them again, but replicas 2 and 3 can, so that is injected. If
// both of them were missing entry 9 already, no replica could be elected any more, and the corruption would be withheld.

// corrupt stops the process of the replica at position v, corrupts its disk, and schedules its restart. kind is one of the
// three faults above.
func (m *rareFaults) corrupt(v int, kind scenario.FaultKind) {
	w := m.w
	h := &w.hosts[v]
	if !m.mayCorrupt(h) {
		return
	}

	injector := newCorruptionInjector(h, m.stopForCorruption(h))
	w.queue.push(w.now+m.duration(), eventStart, uint8(v), h.incarnation)
	if w.failure != nil {
		return // the stop itself has revealed a violation
	}

	result := injector.offer(m.corruptCopy(h, kind), kind)
	if result != corruptionInjected {
		// The disk is unchanged, and a milder corruption may be tolerable. If the first has failed the run, this one cannot
		// change the verdict. It is offered all the same, because it is part of the trace hash of saved failures.
		result = injector.offer(m.corruptCopy(h, scenario.FaultDiskSector), scenario.FaultDiskSector)
	}

	// The fault counts under the kind that was drawn, even if a single sector has replaced it.
	if result == corruptionInjected {
		w.fault(kind)
		// The trace event has the kind and the victim, as a bit set. The zeros are fields that only lasting faults use.
		w.emitFault(v, uint64(kind), 0, 1<<v, 0, show.Replica(uint64(v)+1))
	}
}

// mayCorrupt reports whether h can be the victim of a corruption now.
func (m *rareFaults) mayCorrupt(h *host) bool {
	switch {
	case h.replica == nil:
		return false // it is down already, and whatever has stopped it decides when it restarts
	case h.disk.log == nil:
		return false // the simulator cannot reach the files of a user's Disk
	case h.disk.log.Files.Room > 0:
		return false // its disk has a limited capacity at present, and the oracle would judge a start without that limit
	case m.loss.stage != lossOver && h.index == m.loss.victim:
		return false // another fault, which wipes or rolls back a disk, is in progress and has chosen this one
	}
	return true
}

// stopForCorruption ends the process of h: one time in four by a clean shutdown, and otherwise by a power loss. It returns a
// copy of the shadow that tells which writes were not synced when the process ended.
func (m *rareFaults) stopForCorruption(h *host) (shadowAtStop *replica.Memory) {
	if m.w.source.Chance(m.w.stream("damage/closed", 0, 0), 1, 4) {
		h.stop(downOrderly)
		return h.disk.memory.Clone() // the shutdown has synced the log
	}

	shadowAtStop = h.disk.memory.Clone() // after the power loss, the writes that survive look like synced ones
	h.stop(downPower)
	return shadowAtStop
}

// corruptCopy returns a copy of the files of h, with a random corruption of that kind.
func (m *rareFaults) corruptCopy(h *host, kind scenario.FaultKind) *vfs.Mem {
	corruption := simdisk.Sector
	switch kind {
	case scenario.FaultDiskSectors:
		corruption = simdisk.Sectors
	case scenario.FaultDiskTail:
		corruption = simdisk.Tail
	}

	files := h.disk.log.Files.Clone()
	decisions := m.victims // the random stream from which the rare faults draw their details
	simdisk.Corrupt(m.w.source, files, corruption, decisions)
	return files
}

// A corruptionResult says what has become of corrupt files that were offered to a replica's disk.
type corruptionResult uint8

const (
	// corruptionInjected means that the disk has the corrupt files, and that the shadow agrees with them.
	corruptionInjected corruptionResult = iota
	// corruptionWithheld means that the files would break the injector's invariant. The disk and the shadow are unchanged.
	corruptionWithheld
	// corruptionFailedRun means that the log has violated propertyStorage. The disk and the shadow are unchanged.
	corruptionFailedRun
)

// A corruptionInjector decides whether the disk of one stopped replica gets corrupt files. It does not judge the log.
type corruptionInjector struct {
	victim *host
	oracle corruptionOracle
}

// newCorruptionInjector returns the injector for a replica that has just stopped. shadowAtStop is the result of
// stopForCorruption.
func newCorruptionInjector(victim *host, shadowAtStop *replica.Memory) *corruptionInjector {
	return &corruptionInjector{
		victim: victim,
		oracle: corruptionOracle{
			storage:      victim.disk.shadowedStorage,
			shadowAtStop: shadowAtStop,
			exemptions:   &victim.w.result.Exemptions,
		},
	}
}

// offer has the oracle judge files, which have a corruption of the given kind, and acts as the table above says.
func (c *corruptionInjector) offer(files *vfs.Mem, kind scenario.FaultKind) corruptionResult {
	storage := c.victim.disk.shadowedStorage
	finding, err := c.oracle.judge(files, kind)
	if err != nil {
		_ = storage.fail("%v", err)
		return corruptionFailedRun
	}

	switch finding.effect {
	case simdisk.DamageIntolerable:
		return corruptionWithheld
	case simdisk.DamageHarmless:
		storage.log.Put(files)
		return corruptionInjected
	case simdisk.DamageLosesUnsynced:
		// The power loss might have destroyed those writes too, and the replica has acknowledged none of them.
		return c.injectLoss(files, finding)
	case simdisk.DamageLosesEntries:
		return c.maybeInjectDurableLoss(files, finding)
	}
	panic("sim: a corruption has an unknown effect")
}

// injectLoss gives the disk the corrupt files, and the shadow what the log has found in them. The shadow needs the data of
// the log's snapshot, so a log that has opened with a snapshot that it cannot read fails the run.
func (c *corruptionInjector) injectLoss(files *vfs.Mem, finding *corruptionFinding) corruptionResult {
	storage := c.victim.disk.shadowedStorage
	if err := storage.adopt(finding.reopened, &finding.found); err != nil {
		_ = storage.fail("the storage opens, and its snapshot does not: %v", err)
		return corruptionFailedRun
	}
	storage.log.Put(files)
	return corruptionInjected
}

// maybeInjectDurableLoss injects a corruption that destroys durable entries, if the cluster can survive that or the
// scenario has Beyond.
func (c *corruptionInjector) maybeInjectDurableLoss(files *vfs.Mem, finding *corruptionFinding) corruptionResult {
	h, w := c.victim, c.victim.w

	// The extent of the loss is the log's own report. A log that discarded too much could thus get the corruption withheld,
	// so the oracle has checked that it keeps the entries before the corruption, unless it may have no use for them.
	if !w.scenario.Beyond && !c.leavesElectableReplica(&finding.found.State) {
		w.excuse(exempt.DamageBeyondQuorum)
		return corruptionWithheld
	}

	result := c.injectLoss(files, finding)
	if result != corruptionInjected {
		return result
	}

	h.torn = true
	w.checker.OnCorrupted(h.index, finding.intactEnd)
	return corruptionInjected
}

// leavesElectableReplica reports whether some replica could still be elected after the faults, if the victim's disk had only
// the state remaining. It assumes that all links work, and that all replicas that can return are up.
func (c *corruptionInjector) leavesElectableReplica(remaining *core.State) bool {
	w := c.victim.w

	// A standing says what a replica's disk holds, and whether the replica is up.
	standings := w.checker.Standings()
	for i := range standings {
		h := &w.hosts[i]
		inService := i < w.installed && !h.retired // it is neither an unused spare nor decommissioned
		hasItsDisk := !h.out && !h.lost            // its disk is neither gone (out), nor wiped or rolled back (lost)
		standings[i].Up = inService && hasItsDisk
	}

	victim := &standings[c.victim.index]
	victim.Last = simdisk.EndOf(remaining)
	victim.Missing = remaining.HardState.Missing
	return !check.MayStall(standings, check.AllLinks(len(standings)))
}
