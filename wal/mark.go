package wal

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// If the last frames are corrupt, only the meta files show that they were durable, and so may have been acknowledged. The log
// therefore marks there what is durable. The invariants are:
//
//	1. A mark names only frames whose fsync has returned, so it is true whenever it reaches the disk.
//	2. When Sync returns, both files durably hold a mark at most markEvery bytes before the end of the durable frames.
//	3. Only one goroutine at a time uses the meta files, so they see the order of writes and syncs that meta.go requires.
//
// # Synced marks
//
// A synced mark is a new meta, written in the four steps of meta.go. It keeps invariant 2, and takes two fsyncs. With
// Options.Background, a task begins those steps a little before they are due, while the log's owner goes on writing frames.
// The meta files then belong to the task until the owner calls awaitMark, which it does before each of its own writes to them.
// For example, after a synced mark at offset 0:
//
//	the log ends at   Sync                                                 both files are known to mark
//	 800 KiB          needs no synced mark                                 0
//	 900 KiB          begins a task that marks 900 KiB                     0
//	1000 KiB          does not wait, because invariant 2 still holds       0
//	1100 KiB          waits for the task, which has usually ended by now   900 KiB
//	3000 KiB          writes the mark itself, because it is already due    3000 KiB
//
// # Unsynced marks
//
// After each Sync, Mark overwrites the first block of the first file, and leaves the write-back to the operating system. That
// survives a crash of the process at once, and a power loss after the write-back. The block may be torn by any power loss until
// the next sync of that file, but that cannot cost a vote:
//
//   - It is written only while both files durably hold the same meta, and repeats its number, term and vote. So the block adds
//     no vote that the other three copies lack, and can outrank no later meta.
//   - The second file is written only after a sync of the first, which includes that block. So a power loss still tears at
//     most one file. A recovery that finds a mark keeps that order too; see finishMetaWrite.
//   - Even if the second file has been lost, the first one has an intact copy in its other block.
//
// A mark that is lost or torn leaves the latest synced one in effect.
//
// While a task has the files, Mark may not write to them, and waiting for the task's fsyncs would stall the log. So it leaves
// the block in a mailbox, and the task writes it after the four steps. Until then, a crash of the process loses that mark too.

const (
	markEvery = 1 << 20
	// A task begins in the last 1/markLeadDivisor of markEvery. The time that those bytes take to write is its head start.
	markLeadDivisor = 8
)

// durableMarks is what a log needs to write its marks. Only the log's owner uses it.
type durableMarks struct {
	everyBytes int64 // markEvery, except in tests and in the simulator

	// offset is where the current segment ended at the latest synced mark that the owner knows to be complete. Each new segment
	// begins with a synced mark (dropCompacted), so maybeMark never sees an offset in an earlier one.
	offset int64

	pending *pendingMark // the task that has the meta files, or nil; it stays set after the task has ended, until awaitMark
	buffer  []byte       // the encoded meta of the latest unsynced mark, kept for reuse
}

// pendingMark is a synced mark that a task writes in the background.
type pendingMark struct {
	// Only the owner uses these.
	offset int64  // becomes durableMarks.offset if the task succeeds
	wait   func() // returns when the task has ended

	err     error        // the task sets it, and the owner reads it only after wait has returned
	mailbox *markMailbox // both use it; nil without Options.Lock, because the two goroutines can then share nothing
}

// unmarkedBytes returns how far the log has grown since the latest synced mark that is known to be complete.
func (l *Log) unmarkedBytes() int64 { return l.offset - l.marks.offset }

// maybeMark keeps invariant 2. All written frames must be durable.
func (l *Log) maybeMark() error {
	// A mark is due. If a task has begun one, that one is usually recent enough.
	if l.unmarkedBytes() > l.marks.everyBytes {
		if err := l.awaitMark(); err != nil {
			return err
		}
	}

	// There was no task, or the log has grown by more than everyBytes since it began.
	if l.unmarkedBytes() > l.marks.everyBytes {
		return l.writeMeta()
	}

	if l.shouldBeginMark() {
		l.beginMark()
	}
	return nil
}

// shouldBeginMark reports whether to begin a synced mark that is not due yet. Declining is always safe, because maybeMark
// writes the mark itself once it is due.
func (l *Log) shouldBeginMark() bool {
	switch {
	case l.options.Background == nil:
		// There is no other goroutine.
		return false
	case l.marks.pending != nil:
		// A task has the files already.
		return false
	case l.metaUnsynced:
		// A new term or vote is in the first file. This Sync is about to call syncMeta, which syncs that file without waiting
		// for a task, and would so break invariant 3.
		return false
	}

	leadBytes := l.marks.everyBytes / markLeadDivisor
	return l.unmarkedBytes() > l.marks.everyBytes-leadBytes
}

// beginMark is writeMeta in the background. It gives the meta files to a new task.
func (l *Log) beginMark() {
	// The task gets a copy of the meta and does not use the Log, so the owner is free to change l.meta meanwhile.
	l.advanceMeta()
	encoded := l.meta.encode(nil)
	files := l.metaFiles

	m := &pendingMark{offset: l.offset}
	if l.options.Lock != nil {
		m.mailbox = &markMailbox{lock: l.options.Lock}
	}
	l.marks.pending = m
	m.wait = l.options.Background(func() { m.err = runMarkTask(files, encoded, m.mailbox) })
}

// runMarkTask writes a synced mark, and then the unsynced marks in mailbox, which may be nil.
//
// After an error it writes nothing more, and may leave the mailbox open. The marks that are then put there are lost, which is
// safe for unsynced ones. The owner gets the error from awaitMark, before it relies on this mark or writes the files again.
func runMarkTask(files [2]vfs.File, encoded []byte, mailbox *markMailbox) (err error) {
	// These are the four steps of meta.go. Both files are durable at the start, but for an unsynced mark in the first.
	for _, f := range files {
		if _, err := f.WriteAt(encoded, 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	if mailbox == nil {
		return nil
	}

	// Both files now durably hold this meta, as an unsynced mark requires. The blocks repeat its number, term and vote, because
	// the owner waits for this task before it writes a later meta.
	block := mailbox.takeOrClose()
	for block != nil && err == nil {
		err = writeMark(files[0], block)
		block = mailbox.takeOrClose()
	}
	return err
}

// awaitMark waits for the task, if there is one, and takes the meta files back from it. After an error, they must not be
// written again: one of them may be torn, and a write could tear the other.
func (l *Log) awaitMark() error {
	m := l.marks.pending
	if m == nil {
		return nil
	}
	l.marks.pending = nil

	// The task ends, because only this goroutine could refill its mailbox.
	m.wait()
	if m.err != nil {
		return m.err
	}
	l.marks.offset = m.offset
	return nil
}

// Mark records that the synced writes are durable, so that recovery reports their corruption instead of taking it for a torn
// write. It calls no fsync, so the record survives a power loss only after the operating system's write-back. Sync calls Mark,
// unless Options.DefersMark is set. A full disk is no error; any other error has the same consequences as one from Sync.
func (l *Log) Mark() error {
	if l.failed != nil || !l.isUnmarked() {
		return l.failed
	}

	// Unlike advanceMeta, this keeps the meta's number.
	l.meta.durable = l.synced
	l.meta.lastEntry = l.image.end()
	l.marks.buffer = l.meta.encode(l.marks.buffer)
	block := l.marks.buffer[:l.block]

	// If a task has the files, let it write the block.
	if m := l.marks.pending; m != nil && m.mailbox != nil {
		accepted := m.mailbox.put(block)
		if accepted {
			return nil
		}
	}

	// A task that has closed its mailbox has finished its I/O, so this wait is short. Only one without a mailbox stalls the log.
	if err := l.awaitMark(); err != nil {
		return l.fail(err)
	}
	return l.fail(writeMark(l.metaFiles[0], block))
}

// isUnmarked reports whether Mark has something to record, and may do so. It may not while a new term or vote is unsynced,
// because the two files then hold different metas.
func (l *Log) isUnmarked() bool { return l.opened && l.meta.durable < l.synced && !l.metaUnsynced }

// writeMark writes an unsynced mark. A copy-on-write file system may have no space for it, which must not stop the log.
func writeMark(f vfs.File, block []byte) error {
	_, err := f.WriteAt(block, 0)
	if errors.Is(err, vfs.ErrFull) {
		return nil
	}
	return err
}

// markMailbox passes unsynced marks from the log's owner to a task. The task finds it empty and closes it in one step. So
// a mark cannot arrive unseen after the task's last look: either the task takes it, or put refuses it and the owner writes it.
type markMailbox struct {
	lock   Locker // Options.Lock; it guards the other fields
	block  []byte // the mark that the task has yet to take, or nil
	closed bool
}

// put leaves a copy of block for the task, and reports false if the mailbox is closed. It replaces a mark that is still
// waiting, because the later one covers all its frames.
func (b *markMailbox) put(block []byte) bool {
	b.lock.Lock()
	defer b.lock.Unlock()
	if b.closed {
		return false
	}
	b.block = slices.Clone(block)
	return true
}

// takeOrClose removes and returns the waiting mark. If there is none, it closes the mailbox and returns nil.
func (b *markMailbox) takeOrClose() []byte {
	b.lock.Lock()
	defer b.lock.Unlock()
	block := b.block
	b.block = nil
	b.closed = block == nil
	return block
}
