package wal

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file recovers the meta: the record with the term, the vote and the range of segments. Each of the files vote-0 and
// vote-1 has two copies of it. A new meta has a higher number, and is stored in four steps: write vote-0, sync it, write
// vote-1, sync it. Only then may a message mention its term or vote.
//
// The readable copy with the highest number wins. It is either the latest one that any message has mentioned, or a later one
// that none has, and both are safe. A power loss tears at most one file, so two unreadable files mean corruption. The replica
// then refuses to start, because it could vote twice.
//
// One other write exists. Log.Mark overwrites the first copy in vote-0, without a sync, to note the last durable frame. It
// keeps the meta's number, term and vote, so it changes none of the cases below. Among equal numbers, that copy wins.
//
// The invariant is that a file is written only while the other one is durable, and it must hold across crashes too. So recovery
// first completes the four steps for the meta that it has read. Without that:
//
//  1. Meta 8 adds segment 3. The power fails when vote-0 has meta 8, and vote-1 still has meta 7.
//  2. Recovery reads meta 8, and writes a frame to segment 3.
//  3. It writes meta 9 to vote-0, and a second power loss tears that file.
//  4. The next recovery reads meta 7, finds frames in a segment that this does not name, and refuses to start.

// metaWrite is a write of the meta that an earlier process may not have finished.
type metaWrite struct {
	data []byte // the contents of a meta file; nil: there is nothing to finish
	from int    // the first file that must be written again
}

// readMeta opens the meta files that exist, and reads the newest meta into the log. It leaves the meta's number zero if the
// directory is new. It writes nothing.
func (r *recovery) readMeta() error {
	l := r.log

	var files [len(metaNames)][]byte
	existingFiles := 0
	readableCopies := 0
	for i, name := range metaNames {
		if !slices.Contains(r.names, name) {
			continue
		}
		existingFiles++

		f, err := l.dir.Open(name)
		if err != nil {
			return err
		}
		l.metaFiles[i] = f
		files[i], err = contents(f, name)
		if err != nil {
			return err
		}

		// A copy replaces l.meta only if its number is higher.
		newest, readable := latestMeta(files[i], l.meta)
		l.meta = newest
		readableCopies += readable
	}
	l.block = int(l.meta.block)
	r.wasClosed = l.meta.phase == phaseClosed
	r.wasMissing = l.meta.hard.Missing != core.EntryID{}

	if readableCopies == 0 {
		// initialize creates the second file only after the first is durable, so no crash leaves two unreadable files.
		if existingFiles == len(metaNames) {
			return &DamageError{metaNames[0], 0, "neither copy of term and vote can be read", nextReplace}
		}
		return r.checkNeverOpened()
	}

	if err := checkSameDirectory(files); err != nil {
		return err
	}

	// With number 1, the initialization was interrupted, and an absent or torn file is no corruption.
	if l.meta.number > 1 {
		for i, data := range files {
			r.noteCorruptCopies(metaNames[i], data)
		}
	}
	r.unfinished = unfinishedWrite(files)
	return nil
}

// checkSameDirectory returns an error if an operator has brought in a vote file from another directory. If that had the higher
// number, the replica would forget its own vote, and take all segments for corrupt.
func checkSameDirectory(files [len(metaNames)][]byte) error {
	first, _ := latestMeta(files[0], meta{})
	second, _ := latestMeta(files[1], meta{})

	// An unreadable file has number 0, and an interrupted initialization, which had its own directory ID, may have left number 1.
	if first.life == second.life || min(first.number, second.number) <= 1 {
		return nil
	}
	return &DamageError{metaNames[0], 0, "it or " + metaNames[1] + " belongs to another directory",
		"remove the one that was copied here; if you cannot tell which, " + nextReplace}
}

// noteCorruptCopies reports the unreadable copies in a meta file, which has one in each of its first two blocks. A copy with
// another directory ID than the chosen meta counts as unreadable. The next write of the meta repairs them.
func (r *recovery) noteCorruptCopies(name string, data []byte) {
	if data == nil {
		r.noteRepair(replica.RepairCopy, name, 0, "the file is missing")
		return
	}

	for _, at := range []int{0, r.log.block} {
		m, ok := decodeMeta(data[min(at, len(data)):])
		if !ok || m.life != r.log.meta.life {
			r.noteRepair(replica.RepairCopy, name, at, "a copy of term and vote cannot be read")
		}
	}
}

// unfinishedWrite infers from the contents of the two files which of the four steps may remain. What was read may be only in the
// page cache, if the process crashed and the machine did not. A file that is absent or unreadable has number zero.
//
//	vote-0   vote-1   what may have happened                  what remains
//	8        none     a power loss has torn vote-1            sync vote-0; write and sync vote-1
//	8        8        the process ended before the last sync  sync vote-0; write and sync vote-1
//	8        7        it ended before it wrote vote-1         write and sync vote-0; write and sync vote-1
//	none     7        a power loss has torn vote-0            nothing
//
// A file that may not be durable is written again before its sync, because after a failed fsync another one succeeds without
// writing anything. In the first two rows, vote-0 must not be overwritten, because vote-1 may not be durable. It is only
// synced.
func unfinishedWrite(files [len(metaNames)][]byte) metaWrite {
	first, _ := latestMeta(files[0], meta{})
	second, _ := latestMeta(files[1], meta{})

	switch {
	case second.number == 0:
		// The first file has the only copies, so it must not be overwritten. It is durable if a power loss has torn the second.
		// If the second is corrupt instead, a sync is all that can safely be done for the first.
		return metaWrite{data: first.encode(nil), from: 1}

	case second.number == first.number:
		// The first file was synced before the second was written, but the second may not be durable.
		return metaWrite{data: first.encode(nil), from: 1}

	case second.number < first.number:
		// The second file is durable, because the first has been written since. The first may not be durable.
		return metaWrite{data: first.encode(nil), from: 0}
	}

	// The first file is unreadable, or older because the disk has lost a write or an operator has put the file back. The next
	// meta overwrites it, which requires a durable second file. If a power loss has torn the first, the second is durable,
	// because it was read from the disk.
	//
	// That leaves a gap in the invariant: the first file is corrupted, and the process ends just before it syncs the second.
	// A power loss during this recovery could then tear both, and the replica would refuse to start.
	return metaWrite{}
}

// finishMetaWrite takes the steps that unfinishedWrite has found. It writes the meta as it was read, without the changes that
// this recovery has made in memory. Both files must exist.
func (r *recovery) finishMetaWrite() error {
	if r.unfinished.data == nil {
		return nil
	}

	for i, f := range r.log.metaFiles {
		if i >= r.unfinished.from {
			if _, err := f.WriteAt(r.unfinished.data, 0); err != nil {
				return err
			}
		}

		// A first file that needs no write is still synced. A write of Log.Mark may be pending in it, and must be complete
		// before the second file is written.
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}
