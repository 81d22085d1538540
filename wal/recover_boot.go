package wal

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// These are steps 5 to 8 of recovery; recover.go lists all steps. By now the segments are intact and durable, and r.snapshot is
// the snapshot from which the replica starts. A boot is one run of the replica, from Open to its crash or Close.
//
// The invariant is that core.HardState.Missing is durable before the evidence for it is destroyed. It is stored in the meta, the
// record in the vote files, whose phase is phaseCut from that write until step 7. Say that the log ends at entry 150, and names a
// corrupt snapshot:
//
//	step                 writes                          after a crash, the next recovery
//	5  recordMissing     Missing is 150, and phaseCut    finds the corrupt snapshot again
//	6  recordSnapshot    a frame that names r.snapshot   finds nothing corrupt, but reads 150 in the meta
//	7  recordBoot        the boot number, and phaseOpen  reads 150 in the meta
//	8  removeOrphans     renames the corrupt snapshot    reads 150 in the meta

// beginBoot takes steps 5 to 8, and returns the state from which the replica starts.
func (r *recovery) beginBoot() (replica.Opened, error) {
	l := r.log

	// usableLog is the log that was read, or an empty one if that cannot be connected to the snapshot. Its method recover works
	// only in memory: it drops entries that end before the snapshot or conflict with it, and verifies the digests of the others.
	// A wrong digest fails Open, although steps 3 and 4 have written.
	opened, err := r.usableLog().recover(l.meta.boot+1, l.meta.hard, &r.snapshot.Snapshot)
	if err != nil {
		return replica.Opened{}, err
	}
	l.next.boot = uint64(opened.Boot)

	if err := r.recordMissing(); err != nil {
		return replica.Opened{}, err
	}
	if err := r.recordSnapshot(&opened.State); err != nil {
		return replica.Opened{}, err
	}
	if err := r.recordBoot(opened.Boot); err != nil {
		return replica.Opened{}, err
	}
	if err := r.removeOrphans(); err != nil {
		return replica.Opened{}, err
	}

	opened.State.Entries = slices.Clone(opened.State.Entries)
	opened.Repairs = r.repairs
	opened.Fetches = l.options.LoadBytes != 0

	l.order = replica.NewOrder(&opened)
	l.shared.snapshots = []stored{r.snapshot}
	l.snapshotBytes = r.snapshot.fileBytes

	// Appending needs only the positions of the entries.
	l.image.entries = nil
	l.image.evicted = evicted{}
	return opened, nil
}

// recordMissing is step 5. Step 6 removes the log's reference to a corrupt snapshot, and after that no later recovery could find
// out that entries are missing. So Missing must be durable first.
func (r *recovery) recordMissing() error {
	l := r.log
	if !r.foundMissing {
		return nil
	}
	if l.meta.phase == phaseCut {
		// Missing is durable already, in one of two ways:
		//
		//   - Step 3b of this recovery has stored it, after all findings were made.
		//   - An interrupted recovery has stored it. Its value covers all that the replica had acknowledged, and the replica has
		//     not run since. So it suffices even if this recovery has found more corruption, and has raised the value in memory.
		return nil
	}

	l.meta.phase = phaseCut
	return l.writeMeta()
}

// recordBoot is step 7. The boot number is durable before the replica can use it, so no two boots share one.
func (r *recovery) recordBoot(boot core.Boot) error {
	l := r.log
	l.meta.boot = boot
	l.meta.phase = phaseOpen
	l.meta.journal = r.journalID
	if err := l.writeMeta(); err != nil {
		return err
	}

	// Whatever a shared journal holds of this log is now in a frame, or covered by Missing.
	if l.journal != nil {
		l.journal.Release(l.meta.life)
	}
	return nil
}
