package wal

import "github.com/seaworthy-raft/seaworthy/core"

// The hard state has two homes. The term, the vote and Missing change rarely, and must survive the corruption of any segment,
// so they are in the meta: the record in the two vote files. The commit index changes with almost every write, and must not
// cost the meta's two fsyncs, so it normally travels in the header of the next frame of the log.
//
//	what has changed                                   where the commit index goes
//	the term, the vote or Missing                      into the meta, with the rest of the hard state
//	only the commit index                              into the next frame, which has no records if none are buffered
//	the same, with no records and a full segment       into the meta, because a new segment might not fit on the disk
//
// Recovery must know which copy is newer. Each hard state in the meta therefore gets a sequence number, hardStateSeq, which the
// frames that are written after it repeat. Recovery uses the commit index of the last readable frame that has the meta's
// hardStateSeq, and the meta's own commit index if there is no such frame.
//
// The invariant is that a stored commit index is never applied to other entries than those that it described. It covers only
// entries that were already durable here (see core.HardState). In a frame it is therefore safe, because recovery accepts a
// frame only after all earlier ones. But the meta can outlive the frames that its commit index describes (entries are
// index@term):
//
//	1. Frame 2 appends 1@1, 2@1 and 3@1. The commit index is 2.
//	2. A new leader replaces the last entry: frame 3 truncates from 3 and appends 3@2. It is synced, and 3@2 commits.
//	3. The replica votes in term 3, and writes commit index 3 to the meta. No further frame is written.
//	4. The power fails, and frame 3 is destroyed.
//
// If nothing said that frame 3 was durable, recovery would take it for a torn write. It would return 3@1 with commit index 3,
// and the replica would apply an entry that was never committed. So step 3 also records the last durable frame. Recovery then
// sees the corruption, reports missing entries, and falls back to the commit index of frame 2; see readLog.
//
// The meta may reach the disk before the records that are buffered with it. That is safe for a cleared Missing too: the core
// clears it because of entries that are already durable here, never because of those that are still buffered.

// setHardState stores h as the table above says. The records of the same write are already buffered. The next Sync makes h
// durable.
func (l *Log) setHardState(h *core.HardState) error {
	commitChanged := h.Commit != l.next.commit

	// Space is reserved for buffered records, so their frame can always carry the commit index. Without any, an empty frame
	// must fit into the segment.
	noFrameForCommit := commitChanged && len(l.content) == 0 && !l.fits(0)

	if noFrameForCommit || l.changesMoreThanCommit(h) {
		if err := l.writeHardState(h); err != nil {
			return err
		}
	} else if commitChanged {
		l.commitChanged = true
	}

	// Every later frame repeats the commit index, wherever it has gone now.
	l.next.commit = h.Commit
	return nil
}

// changesMoreThanCommit reports whether h has another term, vote or Missing than the meta.
func (l *Log) changesMoreThanCommit(h *core.HardState) bool {
	old := &l.meta.hard
	return h.Term != old.Term || h.Vote != old.Vote || h.Missing != old.Missing
}

// writeHardState writes a meta with h to the first vote file, without a sync. The second file keeps the previous meta until
// syncMeta has made the first durable, so one of them is always intact.
func (l *Log) writeHardState(h *core.HardState) error {
	// Record the frames that h.Commit describes; this is step 3 above.
	l.advanceMeta()

	// No hardStateSeq may be used twice. A power loss may keep a frame with hardStateSeq 7, and discard the meta that
	// introduced it. If the next boot counted from 6 to 7 again, recovery would prefer that old frame's commit index to the new
	// meta's. So each boot counts in a range of its own.
	firstOfBoot := uint64(l.meta.boot) << 32
	l.meta.hardStateSeq = max(l.meta.hardStateSeq, firstOfBoot) + 1
	l.next.hardStateSeq = l.meta.hardStateSeq

	l.meta.hard = *h
	l.metaUnsynced = true
	return l.writeMetaFile(0)
}
