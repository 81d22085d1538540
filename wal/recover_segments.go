package wal

import (
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Recovery has read the log, and has found where it ends. This file makes the disk agree with that, so that appending can begin.
//
// The difficulty is that readable does not mean durable. If only the process has crashed, recovery may have read from the page
// cache what no fsync has covered:
//
//  1. A process writes frame 8, with entry 20, and is killed before the fsync.
//  2. Recovery reads frame 8. The replica regards its whole log as durable, and acknowledges entry 20.
//  3. The power fails, and frame 8 is gone.
//
// An fsync by that recovery is not enough. The process may instead have ended because its fsync failed, and the next one then
// succeeds without writing anything. Writing the segment again in place could tear the frames that are durable. So recovery
// writes a copy, and renames that.
//
// The invariant, once prepareToAppend has returned, is that every accepted frame is durable and intact, and that no header of
// a later frame follows the place of the next one. The remains of a torn frame may stay at that place, because no later
// recovery accepts them (wasDiscarded). The meta (the record in the vote files) and the chosen snapshot are then durable too.

// prepareToAppend makes durable what recovery has read, cuts off the rest, and opens the last segment.
func (r *recovery) prepareToAppend() error {
	l := r.log
	if err := r.syncWhatWasRead(); err != nil {
		return err
	}

	// readLog has left the number and the predecessor of the next frame in l.next, unless it could read no frame.
	l.next.number = max(l.next.number, 1)
	l.next.life = l.meta.life
	l.next.block = l.meta.block
	l.next.hardStateSeq = l.meta.hardStateSeq
	l.next.commit = l.meta.hard.Commit

	// Count the accepted frames as durable, although the last ones may become so only below. quarantine stores this number in
	// the meta before then, which is safe in both directions:
	//
	//   - If a power loss discards those frames, the next recovery reports them as missing instead of torn.
	//   - If the number is below the meta's old one, the same write stores Missing for the frames after it.
	l.synced = l.next.number - 1

	// This stores what is missing before any segment changes, and makes the corrupt segment the last one.
	if r.corrupt != nil {
		if err := r.quarantine(); err != nil {
			return err
		}
	}

	// A block that was rebuilt only in memory would leave its frame without protection against the next corrupt block.
	last := l.meta.lastSegment
	lastIsRebuilt := false
	for _, s := range r.rebuilt {
		if s.segment == last {
			lastIsRebuilt = true
			continue
		}
		if err := r.replaceSegment(s.segment, s.data); err != nil {
			return err
		}
	}

	// Not even the first frame of the last segment is usable, and quarantine has moved the file away.
	if r.corrupt != nil && r.corrupt.at == 0 {
		return r.createSegment(last)
	}

	// The file can stay only if it needs no repair, has nothing to erase, and the meta proves that its last frame is durable.
	// Earlier segments need no such proof: each was synced before the next one began.
	canStay := r.corrupt == nil && !lastIsRebuilt && !r.staleFrames && l.meta.durable == l.next.number-1
	if !canStay {
		// The copy has the accepted frames, and zeros after them.
		data := make([]byte, len(r.lastData))
		copy(data, r.lastData[:l.offset])
		if err := r.replaceSegment(last, data); err != nil {
			return err
		}
	}

	// If this segment already has its closing frame, nothing fits into it, and the first write begins the next segment.
	f, err := l.dir.Open(segmentName(last))
	l.segment = f
	l.next.segment = last
	return err
}

// syncWhatWasRead makes the file names, the meta (the record in the vote files) and the chosen snapshot durable, because
// all later steps rely on them.
func (r *recovery) syncWhatWasRead() error {
	l := r.log
	for i, name := range metaNames {
		if l.metaFiles[i] != nil {
			continue
		}

		// This file is absent, and the meta was read from the other.
		f, err := l.dir.Create(name)
		if err != nil {
			return err
		}
		l.metaFiles[i] = f
	}

	// The previous process may have crashed between renaming a file and syncing the directory. Entries that were synced to such a
	// file would vanish with its name in a power loss.
	if err := l.dir.Sync(); err != nil {
		return err
	}
	if err := r.finishMetaWrite(); err != nil {
		return err
	}
	return r.syncAdoptedSnapshot()
}

// replaceSegment atomically and durably replaces segment n with data, which holds all of its frames that recovery has accepted.
func (r *recovery) replaceSegment(n uint64, data []byte) error {
	dir := r.log.dir
	err := r.withRoom(func() error { return writeFile(dir, newName, data) })
	if err != nil {
		return err
	}
	if err := dir.Rename(newName, segmentName(n)); err != nil {
		return err
	}
	return dir.Sync()
}

// createSegment creates segment n, which must not exist, with a first frame that continues the image. It leaves the
// segment open in l.segment, ready for the next frame.
func (r *recovery) createSegment(n uint64) error {
	l := r.log

	// The segment has the usual size, but at least the space for a few frames like its first.
	const framesMin = 4
	size := l.segmentBytes(framesMin * l.firstFrameBytes())

	f, name, err := r.prepareSegment(size)
	if err != nil {
		return err
	}
	// begin writes and syncs the first frame, and then durably renames the file to segment n.
	return l.begin(f, name, size, n)
}

// prepareSegment creates the temporary file newName, with size bytes of durable zeros. If the disk is full, withRoom removes
// files that recovery does not need, and tries again.
func (r *recovery) prepareSegment(size int64) (f vfs.File, name string, err error) {
	// Free the space of obsolete files first. The arguments nil and 0 make preallocate begin a new file.
	r.log.removeDiscarded()
	err = r.withRoom(func() (err error) {
		f, err = preallocate(r.log.dir, nil, 0, size)
		return err
	})
	return f, newName, err
}

// writeFile creates and syncs a file with these contents, after removing any file of that name. It does not sync the directory.
func writeFile(dir vfs.Dir, name string, data []byte) error {
	if err := dir.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := dir.Create(name)
	if err != nil {
		return err
	}

	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
