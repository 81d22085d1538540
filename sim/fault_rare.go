package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Mishaps are rare faults. They are independent of the nemesis, and do not change its
// decisions.
//
//	save-fail     for a while no snapshot can be saved, on one replica or on all.
//	              That costs nothing but space for the log.
//	restore-fail  a snapshot cannot be read when it is to be restored, or sent to a
//	              peer, or the state machine fails. The process has to end and report the
//	              error; it starts again later, and then all is well.
//	clock-leap    a clock goes forward by hours, as after a machine was suspended.
//	disk-full     there is hardly any room on the disk of one replica.
//	disk-sector, disk-sectors, disk-tail   see damage.go

// mishap begins one mishap after another.
type rareFaults struct {
	w       *world
	loss    *diskLoss
	moves   choice.Stream
	victims choice.Stream
	times   choice.Stream
	kinds   []FaultKind // the first is none
	stopped bool
}

func (m *rareFaults) begin() {
	w := m.w
	m.moves = w.stream("mishap/move", 0, 0)
	m.victims = w.stream("mishap/victim", 0, 0)
	m.times = w.stream("mishap/time", 0, 0)
	m.kinds = []FaultKind{FaultCount}
	for k := range FaultCount {
		if scenario.RareFaults.Has(k) && w.scenario.Faults.Has(k) {
			m.kinds = append(m.kinds, k)
		}
	}
	if len(m.kinds) > 1 {
		w.queue.push(m.pause(), eventRareFault, 0, 0)
	}
}

// pause returns when the next mishap comes: half as often as the nemesis moves.
func (m *rareFaults) pause() uint64 {
	return m.w.now + m.w.scenario.Nemesis.EveryNanos/4*uint64(1+m.w.source.Choose(m.times, 16))
}

// move is what comes of an eventMishap.
func (m *rareFaults) handle(event) {
	w := m.w
	if m.stopped {
		return
	}
	set := w.machines()
	v := nth(set, w.source.Choose(m.victims, bits.OnesCount64(set)))
	switch kind := m.kinds[w.source.Choose(m.moves, len(m.kinds))]; kind {
	case FaultSaveFail:
		m.failSaves(v)
	case FaultRestoreFail:
		m.failRestore(v)
	case FaultClockLeap:
		m.leap(v)
	case FaultDiskFull:
		m.fill(v)
	case FaultDiskSector, FaultDiskSectors, FaultDiskTail:
		m.damage(v, kind)
	}
	w.queue.push(m.pause(), eventRareFault, 0, 0)
}

// while draws how long a mishap lasts: up to four times the longest fault of the nemesis.
func (m *rareFaults) duration() uint64 {
	least := max(electionNanos(m.w.scenario), 1)
	return m.w.source.ChooseLog(m.times, least, max(m.w.scenario.Nemesis.DurationNanos, least)*4)
}

// failSaves has saving snapshots fail for a while, at one replica or at all of them.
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
	w.fault(FaultSaveFail)
	w.emitFault(v, uint64(FaultSaveFail), 0, set, nanos, false, show.Set(set)+", for "+show.Seconds(nanos))
}

// failRestore has one replica restart on a snapshot that it cannot read, or its state machine fail.
func (m *rareFaults) failRestore(v int) {
	w := m.w
	h := &w.hosts[v]
	if h.replica == nil {
		return
	}
	if w.source.Chance(w.stream("mishap/machine", 0, 0), 1, 3) {
		w.emitFault(v, uint64(FaultRestoreFail), 0, 1<<v, 0, false, show.Replica(uint64(v)+1)+", its state machine")
		h.machine.failing = true
		return
	}
	if h.disk.memory.Durable().Snapshot.Index == 0 {
		return
	}
	w.emitFault(v, uint64(FaultRestoreFail), 0, 1<<v, 0, false, show.Replica(uint64(v)+1))
	if w.source.Chance(w.stream("mishap/unsendable", 0, 0), 1, 4) {
		h.unsendable = true
		return
	}
	h.disk.unreadable = true
	h.stop(downCrash)
	w.queue.push(w.now+m.duration(), eventStart, uint8(v), h.incarnation)
}

// leap puts the clock of a replica forward by one hour to a hundred hours.
func (m *rareFaults) leap(v int) {
	const hour = 3600e9
	w := m.w
	nanos := w.source.ChooseLog(m.times, hour, 100*hour)
	nanos = min(nanos, w.scenario.TickNanos<<29)
	w.fault(FaultClockLeap)
	w.mark(check.MarkClockLeap)
	w.emitFault(v, uint64(FaultClockLeap), 0, 1<<v, nanos, false, show.Replica(uint64(v)+1)+", ahead by "+show.Seconds(nanos))
	w.hosts[v].jump(nanos)
}

// heal ends all of them.
func (m *rareFaults) heal() {
	m.stopped = true
	for i := range m.w.hosts {
		d := &m.w.hosts[i].disk
		d.savesFailUntil, d.unreadable, d.fullUntil = 0, false, 0
		m.w.hosts[i].unsendable, m.w.hosts[i].machine.failing = false, false
		d.retry(&m.w.hosts[i])
	}
}
