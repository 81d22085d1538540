package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Rare faults are independent of the nemesis, and do not change its decisions.
//
//	save-fail     For a while, one replica or all cannot save snapshots. That may only cost log space.
//	restore-fail  A snapshot cannot be read for a restore, or the state machine fails. The replica must halt
//	              with that error. Its process restarts later, without the fault. Or snapshots cannot be read
//	              for peers: all of them for a while, or the latest one forever. The replica must replace them.
//	clock-leap    A clock jumps ahead by hours, as when a machine was suspended.
//	disk-full     The disk of one replica is nearly full.
//
// fault_disk_full.go injects disk-full, and fault_corruption.go describes disk-sector, disk-sectors and disk-tail.

// rareFaults is the driver of scenario.RareFaults.
type rareFaults struct {
	w       *world
	loss    *diskLoss
	moves   choice.Stream
	victims choice.Stream
	times   choice.Stream
	kinds   []scenario.FaultKind // the first means none
	stopped bool
}

func (m *rareFaults) begin() {
	w := m.w
	m.moves = w.stream("mishap/move", 0, 0)
	m.victims = w.stream("mishap/victim", 0, 0)
	m.times = w.stream("mishap/time", 0, 0)
	m.kinds = []scenario.FaultKind{scenario.FaultCount}
	for k := range scenario.FaultCount {
		if scenario.RareFaults.Has(k) && w.scenario.Faults.Has(k) {
			m.kinds = append(m.kinds, k)
		}
	}
	if len(m.kinds) > 1 {
		w.queue.push(m.pause(), eventRareFault, 0, 0)
	}
}

// pause returns the time of the next rare fault. They are half as frequent as the moves of the nemesis.
func (m *rareFaults) pause() uint64 {
	return m.w.now + m.w.scenario.Nemesis.EveryNanos/4*uint64(1+m.w.source.Choose(m.times, 16))
}

// handle implements faultDriver.
func (m *rareFaults) handle(event) {
	w := m.w
	if m.stopped {
		return
	}
	set := w.machines()
	v := nth(set, w.source.Choose(m.victims, bits.OnesCount64(set)))
	m.start(m.kinds[w.source.Choose(m.moves, len(m.kinds))], v)
	w.queue.push(m.pause(), eventRareFault, 0, 0)
}

// start starts a fault at the replica at position v.
func (m *rareFaults) start(kind scenario.FaultKind, v int) {
	switch kind {
	case scenario.FaultSaveFail:
		m.failSaves(v)
	case scenario.FaultRestoreFail:
		m.failRestore(v)
	case scenario.FaultClockLeap:
		m.leap(v)
	case scenario.FaultDiskFull:
		m.fill(v)
	case scenario.FaultDiskSector, scenario.FaultDiskSectors, scenario.FaultDiskTail:
		m.corrupt(v, kind)
	}
}

// duration draws how long a rare fault lasts: up to four times the longest fault of the nemesis.
func (m *rareFaults) duration() uint64 {
	least := max(electionNanos(m.w.scenario), 1)
	return m.w.source.ChooseLog(m.times, least, max(m.w.scenario.Nemesis.DurationNanos, least)*4)
}

// failSaves makes snapshot saves fail for a while, at one replica or at all.
func (m *rareFaults) failSaves(v int) {
	w := m.w
	set := uint64(1) << v
	if w.source.Chance(m.victims, 1, 4) {
		set = 1<<len(w.hosts) - 1
	}
	nanos := m.duration()
	for i := range w.hosts {
		if set>>i&1 != 0 {
			d := &w.hosts[i].disk
			d.savesFailUntil = max(d.savesFailUntil, w.now+nanos)
		}
	}
	w.fault(scenario.FaultSaveFail)
	w.emitLasting(lastingFault{kind: scenario.FaultSaveFail, replica: v, what: show.Set(set), until: w.now + nanos,
		inEffect: func() bool { return !m.stopped }}, [2]uint64{set, nanos})
}

// failRestore makes the snapshot of one replica unreadable, or makes its state machine fail.
func (m *rareFaults) failRestore(v int) {
	w := m.w
	h := &w.hosts[v]
	if h.replica == nil {
		return
	}
	if w.source.Chance(w.stream("mishap/machine", 0, 0), 1, 3) {
		w.emitFault(v, uint64(scenario.FaultRestoreFail), 0, 1<<v, 0, show.Replica(uint64(v)+1)+", its state machine")
		h.machine.failing = true
		return
	}
	if h.disk.memory.Durable().Snapshot.Index == 0 {
		return
	}
	name := show.Replica(uint64(v) + 1)
	if w.source.Chance(w.stream("mishap/unsendable", 0, 0), 1, 4) {
		h.unsendable = true
		w.emitLasting(lastingFault{kind: scenario.FaultRestoreFail, replica: v, what: name + ", its snapshots for peers",
			until: never, inEffect: func() bool { return h.unsendable && h.replica != nil }}, [2]uint64{1 << v})
		return
	}
	w.emitFault(v, uint64(scenario.FaultRestoreFail), 0, 1<<v, 0, name)
	if w.source.Chance(w.stream("mishap/decayed", 0, 0), 1, 3) {
		m.decaySnapshots()
		return
	}
	h.disk.unreadable = true
	h.stop(downCrash)
	w.queue.push(w.now+m.duration(), eventStart, uint8(v), h.incarnation)
}

// decaySnapshots makes the latest snapshot of every replica unreadable for its peers, so that whichever leads must replace it.
func (m *rareFaults) decaySnapshots() {
	m.w.fault(scenario.FaultRestoreFail)
	for i := range m.w.hosts {
		if h := &m.w.hosts[i]; h.replica != nil {
			h.disk.decayed = h.replica.Core().Status().Snapshot
		}
	}
}

// leap advances the clock of a replica by 1 to 100 hours.
func (m *rareFaults) leap(v int) {
	const hour = 3600e9
	w := m.w
	nanos := w.source.ChooseLog(m.times, hour, 100*hour)
	nanos = min(nanos, w.scenario.TickNanos<<29)
	w.fault(scenario.FaultClockLeap)
	w.mark(check.MarkClockLeap)
	w.emitFault(v, uint64(scenario.FaultClockLeap), 0, 1<<v, nanos,
		show.Replica(uint64(v)+1)+", ahead by "+show.Seconds(nanos))
	w.hosts[v].jump(nanos)
}

// heal implements faultDriver.
func (m *rareFaults) heal() {
	m.stopped = true
	for i := range m.w.hosts {
		d := &m.w.hosts[i].disk
		d.savesFailUntil, d.unreadable, d.fullUntil = 0, false, 0
		m.w.hosts[i].unsendable, m.w.hosts[i].machine.failing = false, false
		d.retry(&m.w.hosts[i])
	}
}
