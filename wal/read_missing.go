package wal

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// read.go has found a frame that was durable and is unusable. The log must end before it, although the replica may have
// acknowledged entries in it and after it. This file finds the last such entry, for core.HardState.Missing. Too low a value
// could let the replica vote for a candidate that lacks a committed entry. Too high a value only withholds its vote until a
// leader has repaired it. So a doubtful case yields unknownEntry, which is more up to date than any real entry.
//
// There are two sources. Every frame's header records the last entry of the log after that frame, so the newest header
// suffices even if all contents are gone. And the meta, the record in the vote files, has:
//
//	durable     the number of a frame that is known to be durable; later ones may be durable too
//	lastEntry   the last entry of the log; it is reliable only in phaseClosed
//	phase       phaseClosed if the log was closed cleanly, so that the replica wrote nothing after the durable frame
//
// Say that frame 4 is corrupt, and that the newest readable header is that of frame 6, which ends the log at entry 90:
//
//	the meta                              Missing        because
//	open, frame 6 is durable              entry 90       nothing suggests a frame 7
//	open, frame 7 is durable              unknownEntry   frame 7 is gone, and others may have followed it
//	closed after frame 7, at entry 95     entry 95       frame 7 was the last

// giveUpSuffix ends the log at l.offset of segment n, and reports what may have been acknowledged beyond that point.
func (r *recovery) giveUpSuffix(n uint64, corruption string) error {
	l := r.log
	r.corrupt = &lostSuffix{segment: n, at: int(l.offset), later: r.segmentsAfter(n)}
	missing, err := r.lastAcknowledged(r.corrupt, r.lastData)
	if err != nil {
		return err
	}

	// RepairTail is the kind of finding for a log whose last entry is unknown.
	kind := replica.RepairMissing
	if missing.Term == core.TermUnknown {
		kind = replica.RepairTail
	}
	r.reportMissing(missing, replica.Repair{Kind: kind, File: segmentName(n), Offset: l.offset, What: corruption})

	// The commit index in the meta may be newer than the last frame that was read, and then it may describe other
	// entries than those in l.image. For example (entries are index@term):
	//
	//	frame 3   appends 8@2 and 9@2                commit 7   read
	//	frame 4   truncates from 8, appends 8@3      commit 7   corrupt
	//	meta      the vote in term 4                 commit 8
	//
	// The log that was read has 8@2, which was never committed. With a commit index of 8, the replica would apply it.
	// l.next.commit is from the last accepted frame, or zero if there is none. It covers only entries that were durable by then.
	l.meta.hard.Commit = min(l.meta.hard.Commit, l.next.commit)
	return nil
}

// lastAcknowledged returns the value for core.HardState.Missing. data is the segment in which corrupt begins. The result is:
//
//   - the last entry that this replica may have acknowledged; or
//   - unknownEntry, if that entry cannot be determined; or
//   - zero, if there is no evidence of any durable frame in corrupt.
//
// The newest header counts even if its frame truncates the log and was never synced. The result is then the same as if that
// sync had finished just before the crash, which must be safe in any case.
func (r *recovery) lastAcknowledged(corrupt *lostSuffix, data []byte) (core.EntryID, error) {
	l := r.log

	// newest is the readable header with the highest number. Its number is zero if there is none.
	newest := frame{}
	// sawLastSegment is set if the last segment that the meta names exists and has its full size.
	sawLastSegment := false
	// mayHideNewer is set if the disk fails to read the blocks where a frame after newest would be.
	mayHideNewer := false

	// scan updates the three variables above from the headers of one segment that are intact or can be rebuilt. It overwrites
	// both flags, because only the last segment matters for them: a frame that is hidden in an earlier one is older than the
	// first header of the next.
	scan := func(segment uint64, data []byte, badBlocks []int, from int) {
		end := from
		sawLastSegment = segment == l.meta.lastSegment && hasRecordedSize(data, l.meta.life, segment)
		for header := range r.frames().headersFrom(segment, data, from) {
			if header.number > newest.number {
				newest = header
				end = int(header.offset) + frameBytes(int(header.length), l.block)
			}
		}
		mayHideNewer = r.hidesFrame(segment, data, badBlocks, end)
	}

	scan(corrupt.segment, data, r.badBlocks, corrupt.at)
	for _, segment := range corrupt.later {
		data, badBlocks, err := readBlocks(l.dir, segmentName(segment), l.block)
		if inaccessible(err) {
			return core.EntryID{}, err
		}
		scan(segment, data, badBlocks, 0)
	}

	// l.next.number is zero if no frame was accepted.
	firstUnusable := max(l.next.number, 1)

	// The first case that applies decides. The second and third know the answer without a header, so they precede the fourth,
	// which gives up for lack of one.
	switch {
	case mayHideNewer:
		// The disk cannot read the place where the next frame would be.
		return unknownEntry, nil

	case l.meta.durable < firstUnusable && newest.number == 0 && !r.endsBeforeCommit():
		// Neither the meta, nor a header, nor the commit index shows a durable frame beyond those that were read. That happens
		// after this sequence:
		//
		//  1. A recovery finds the first frame of a segment corrupt. It stores Missing, lowers meta.durable to the frame
		//     before, and moves the segment away.
		//  2. It crashes before it has created the replacement, so this recovery finds the segment absent.
		//
		// Nothing more is lost, and reportMissing keeps the stored value. A running log never leaves this state, because the
		// meta that adds a segment also records its first frame as durable.
		return core.EntryID{}, nil

	case l.meta.phase == phaseClosed && l.meta.durable >= newest.number:
		// The meta has the exact end of the log. The second condition excludes a frame that an interrupted recovery has
		// written before it changed the phase.
		return l.meta.lastEntry, nil

	case l.meta.durable > newest.number || newest.number == 0 || !sawLastSegment:
		// The newest frame is out of sight: the meta knows of a later one than any header, or there is no header, or
		// the end of the last segment is gone.
		return unknownEntry, nil
	}

	// Nothing suggests a frame after newest. One may still have been acknowledged, if its header is destroyed and a power
	// loss has also discarded the meta's record of it. That cannot be distinguished from a torn write.
	return newest.last, nil
}

// segmentsAfter returns the segments after n that both exist and belong to the log. They are in ascending order, because
// the names are sorted and the numbers in them have a fixed width.
func (r *recovery) segmentsAfter(n uint64) (list []uint64) {
	for _, name := range r.names {
		if k, ok := segmentNumber(name); ok && k > n && k <= r.log.meta.lastSegment {
			list = append(list, k)
		}
	}
	return list
}

// hasRecordedSize reports whether segment n has the size stored in its first record. It returns false if the first header is
// unreadable. The record's checksum is not verified: a corrupt size differs from the file's, which only makes the caller more
// cautious.
func hasRecordedSize(data []byte, life Life, n uint64) bool {
	_, ok := readFrame(data, life, n, 0)
	return ok && len(data) >= vfs.SectorBytes && sizeIn(data[frameHeaderBytes:]) == int64(len(data))
}
