package sim

import (
	"github.com/seaworthy-raft/seaworthy/wal"
)

// This file decides when a log's background work runs; see simdisk.Threads.

// backgroundDelayPercent is the chance that work which is due waits for the next sync or tick.
const backgroundDelayPercent = 75

// workInBackground may run one background task of the log, and may remove its obsolete files.
func (t *shadowedStorage) workInBackground() {
	if t.log == nil || t.lastFiles != nil { // the power has failed
		return
	}
	source, log := t.h.w.source, t.own.(*wal.Log)

	if n := t.log.Tasks(); n > 0 && !source.Chance(t.background, backgroundDelayPercent, 100) {
		i := source.Choose(t.background, n)
		_ = t.burn(func() error { // the log learns of the task's error when it waits for it
			t.log.RunTask(i)
			return nil
		})
	}
	if t.log.RemovalDue(log) && !source.Chance(t.background, backgroundDelayPercent, 100) {
		t.removeObsolete()
	}
}

func (t *shadowedStorage) removeObsolete() {
	err := t.burn(func() error { return t.log.RemoveObsolete(t.own.(*wal.Log)) })
	if err != nil {
		_ = t.fail("the storage does not remove its obsolete files: %v", err)
	}
}

// interruptBackground lets a process end while a background task of its log is in progress.
func (t *shadowedStorage) interruptBackground() {
	// A mark takes four operations, and a new segment's first piece three or four.
	const operationsMax = 4
	if t.log == nil || t.log.Tasks() == 0 {
		return
	}
	source := t.h.w.source
	i := source.Choose(t.background, t.log.Tasks())
	t.stopAfter(source.ChooseRange(t.background, 0, operationsMax), func() { t.log.RunTask(i) })
}
