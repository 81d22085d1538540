package wal

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// If the last frames are corrupt, only the meta files show that they were durable, and so may have been acknowledged. The log
// therefore marks there what is durable, in two ways. Both name only frames whose fsync has returned, so a mark is true
// whenever it reaches the disk.
//
// Synced marks. Sync guarantees that both files durably hold a mark at most markEvery bytes before the end of the log. That
// takes two fsyncs. With Options.Background they begin a little before they are due, and overlap the following writes. Sync
// waits for them only if the guarantee would otherwise not hold. The meta files see the same operations in the same order
// as without that, because every other access first waits for the mark.
//
// Unsynced marks. After each Sync, Mark overwrites the first block of the first file, and leaves the write-back to the
// operating system. That survives a crash of the process at once, and a power loss after the write-back. The block may be torn
// by any power loss until the next sync of that file, but that cannot cost a vote:
//
//   - Mark writes only while both files durably hold the same meta, and repeats its number, term and vote. So the block adds
//     no vote that the other three copies lack, and can outrank no later meta.
//   - The second file is written only after a sync of the first, which includes that block. So a power loss still tears at
//     most one file. A recovery that finds a mark keeps that order too; see finishMetaWrite.
//   - Even if the second file has been lost, the first one has an intact copy in its other block.
//
// A mark that is lost or torn leaves the latest synced one in effect.

const markEvery = 1 << 20

// durableMarks is what a log needs to write its marks.
type durableMarks struct {
	everyBytes int64        // markEvery, except in tests
	offset     int64        // where the current segment ended when the last synced mark was taken
	pending    *pendingMark // or nil
	buffer     []byte       // for Mark
}

// pendingMark is a mark that is being written in the background.
type pendingMark struct {
	wait   func() // returns when err is set
	err    error
	offset int64 // in the current segment

	// Options.Lock guards these.
	next []byte // an unsynced mark that the task writes before it ends, or nil
	done bool   // the task takes no more of those
}

// maybeMark is called when all frames are durable.
func (l *Log) maybeMark() error {
	if l.offset-l.marks.offset > l.marks.everyBytes {
		if err := l.awaitMark(); err != nil {
			return err
		}
	}

	switch unmarked := l.offset - l.marks.offset; {
	case unmarked > l.marks.everyBytes:
		return l.writeMeta()
	case unmarked > l.marks.everyBytes-l.marks.everyBytes/8 && l.marks.pending == nil && !l.metaUnsynced && l.options.Background != nil:
		l.beginMark()
	}
	return nil
}

// beginMark is writeMeta in the background.
func (l *Log) beginMark() {
	l.advanceMeta()
	m, data, copies := &pendingMark{offset: l.offset}, l.meta.encode(nil), l.metaFiles
	l.marks.pending = m
	m.wait = l.options.Background(func() {
		for _, f := range copies {
			_, m.err = f.WriteAt(data, 0)
			if m.err != nil {
				return
			}
			m.err = f.Sync()
			if m.err != nil {
				return
			}
		}
		for block := l.takeNext(m); block != nil && m.err == nil; block = l.takeNext(m) {
			m.err = writeMark(copies[0], block)
		}
	})
}

// awaitMark waits for the pending mark, if there is one. After an error, the meta files must not be written again.
func (l *Log) awaitMark() error {
	m := l.marks.pending
	if m == nil {
		return nil
	}
	l.marks.pending = nil
	m.wait()
	if m.err == nil {
		l.marks.offset = m.offset
	}
	return m.err
}

// Mark records that the synced writes are durable, so that recovery reports their corruption instead of taking it for a torn
// write. It calls no fsync, so the record survives a power loss only after the operating system's write-back. Sync calls Mark,
// unless Options.DefersMark is set. A full disk is no error; any other error has the same consequences as one from Sync.
func (l *Log) Mark() error {
	if l.failed != nil || !l.isUnmarked() {
		return l.failed
	}

	l.meta.durable, l.meta.lastEntry = l.synced, l.image.end()
	l.marks.buffer = l.meta.encode(l.marks.buffer)
	block := l.marks.buffer[:l.block]
	if l.leaveToTask(block) {
		return nil
	}
	if err := l.awaitMark(); err != nil {
		return l.fail(err)
	}
	return l.fail(writeMark(l.metaFiles[0], block))
}

// isUnmarked reports whether Mark has something to record. It has to wait while the latest meta is not durable in both files.
func (l *Log) isUnmarked() bool { return l.opened && l.meta.durable < l.synced && !l.metaUnsynced }

// leaveToTask leaves an unsynced mark to the task of a pending one, and reports whether that will write it. Without a lock, the two
// goroutines can share nothing.
func (l *Log) leaveToTask(block []byte) bool {
	if l.marks.pending == nil || l.options.Lock == nil {
		return false
	}
	defer l.guard()()
	if l.marks.pending.done {
		return false
	}
	l.marks.pending.next = slices.Clone(block)
	return true
}

// takeNext returns the block that leaveToTask has left for the task of m, or nil if that task is done.
func (l *Log) takeNext(m *pendingMark) (block []byte) {
	defer l.guard()()
	block, m.next = m.next, nil
	m.done = block == nil
	return block
}

// writeMark writes an unsynced mark. A copy-on-write file system may have no space for it, which must not stop the log.
func writeMark(f vfs.File, block []byte) error {
	_, err := f.WriteAt(block, 0)
	if errors.Is(err, vfs.ErrFull) {
		return nil
	}
	return err
}
