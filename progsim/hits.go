package progsim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
)

// usage records where a machine keeps its data, in all its boots.
type usage struct {
	// writesDir means that it has changed or synced its directory, and keepsWritingDir that one boot has done so in
	// workloadBursts different seconds.
	writesDir, keepsWritingDir bool
	// outside is the first file elsewhere that it has opened for writing, or "".
	outside string
	// promisesDurability means that it is the store of CheckStore, and keepsSyncingDir that one boot has synced in its
	// directory in workloadBursts different seconds.
	promisesDurability, keepsSyncingDir bool
}

// exposesDataTo reports whether the hits of a kind of fault can have reached the machine's data.
func (u usage) exposesDataTo(kind engine.Kind) bool {
	switch {
	case kind == program.PowerLoss && u.promisesDurability:
		// Data that survives power losses without syncs is elsewhere, whatever else the store writes to its directory.
		return u.keepsSyncingDir
	case kind == program.PowerLoss || kind == program.DiskError:
		return u.usesDisk()
	}
	return true
}

// usesDisk reports whether the data is in the directory. A machine that writes there only while it starts, and also
// writes elsewhere, has at most a lock file or its settings there.
func (u usage) usesDisk() bool { return u.keepsWritingDir || (u.writesDir && u.outside == "") }

// bursts counts events, but at most one a second.
type bursts struct {
	count int
	began time.Duration // the time of the latest that counts
}

// workloadBursts is the number of different seconds in which a process must write to count as a workload. Fewer may be
// its initialization.
const workloadBursts = 5

// note counts an event, and reports whether the events amount to a workload.
func (b *bursts) note(now time.Duration) bool {
	if b.count == 0 || now-b.began >= time.Second {
		b.count++
		b.began = now
	}
	return b.count >= workloadBursts
}

// noteDirSync records a sync that covers some of the machine's directory.
func (b *boot) noteDirSync() {
	if b.syncBursts.note(b.world.engine.Now()) {
		b.keepsSyncingDir = true
	}
}

// hit records that a fault has affected the machine.
func (m *machine) hit(kind engine.Kind) { m.hits[kind]++ }

// aimAt records a step that is about to begin at the machine, if it meets anything there. Pauses, slow syncs and disk
// errors count only when they occur.
func (m *machine) aimAt(kind engine.Kind) {
	b := m.current
	var meets bool
	switch kind {
	case program.Partition, program.Delay, program.Stall, program.Reset:
		meets = b != nil && b.process.Listens()
	case program.Kill, program.Restart, program.Freeze, program.Clock:
		meets = b != nil
	case program.PowerLoss:
		meets = m.writesDir
	}
	if meets {
		m.hit(kind)
	}
}

// countHits sets the fields Hits and Bypass.
func (w *World) countHits(r *engine.Result) {
	r.Hits = map[engine.Kind]int{}
	for _, kind := range w.model.Requested() {
		if w.plan.Has(kind) || slices.Contains(w.model.Unsupported, kind) {
			r.Hits[kind] = 0
		}
	}

	for _, m := range w.machines {
		for kind, n := range m.hits {
			if m.exposesDataTo(kind) {
				r.Hits[kind] += n
			}
		}
		if m.outside != "" && w.model.HasDiskFaults() {
			r.Bypass = cmp.Or(r.Bypass, fmt.Sprintf("%s writes to %s", m.name, m.outside))
		}
	}
}
