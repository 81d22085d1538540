package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// This file reads the log at startup. The log is a sequence of numbered frames, in the segment files that the meta names. The
// meta is the record in the vote files; it also has the hard state, and the number of a frame that is known to be durable.
// Recovery finds the first frame that can be neither read nor rebuilt from its parity, and answers two questions about it.
//
//	frame      1     2     3     4     5     6
//	         [ok]  [ok]  [ok]  [XX]  [ok]  [ok]  zeros ...
//	                            ▲           ▲
//	                    l.next.number    the newest readable header
//
// Was the frame durable? If not, it is a torn write. Nothing in it or after it was acknowledged, so the log may simply
// end before it. readSegment decides this. (A journal can acknowledge such a frame, and then restores it; see journal.go.)
//
// If it was durable, what may this replica have acknowledged? The log still ends before the frame, but
// core.HardState.Missing must then name the last such entry. lastAcknowledged decides this.
//
// Every header records the last frame that was durable when it was written, and the last entry of the log after its own frame.
// If header 6 says "frame 5 was durable, and the log ends at entry 90", then frame 4 is corrupt, and Missing is entry 90. If
// headers 5 and 6 and the meta all say "frame 3 was durable", then frame 4 is a torn write.
//
// The two possible errors are not equally bad:
//
//   - If recovery reports too little, the replica may vote for a candidate that lacks a committed entry. That loses data.
//   - If it reports too much, the replica withholds its vote until a leader has repaired it. That costs availability.
//
// So any evidence that a frame was durable is believed, and an uncertain last entry is reported as unknownEntry.
// The mere possibility that a frame was durable is not enough, because it exists after every power loss.
//
// Nothing in this file writes to the disk. prepareToAppend acts on the results, which are in the recovery and in the Log:
//
//	l.image       the log up to the last frame that was accepted, and perhaps part of one that acceptFrame has refused
//	l.next        that frame's header, but with the number and the predecessor that the next frame must have
//	l.offset      where the next frame begins in the last segment that was read
//	l.meta.hard   the commit index that is valid for l.image, and Missing
//
// Two helpers look beyond an unusable frame. headersFrom yields each header from an offset on that is intact or can be rebuilt,
// even if its frame's content is lost. hidesFrame reports whether the disk has failed to read at least two blocks where a frame
// at an offset would be. It is false in phaseClosed and phaseCut, in which the meta covers all that was acknowledged.

// corruptTail is the part of the log that recovery must give up although some of it was durable. It begins at the first
// unusable frame and includes everything after it, even frames that are intact, because a log cannot have a gap.
type corruptTail struct {
	segment uint64   // the segment that holds the first unusable frame
	at      int      // the offset of that frame; if it is zero, nothing of the segment is left
	later   []uint64 // the segments after it
}

// rebuiltSegment is a segment with rebuilt blocks, and its repaired contents.
type rebuiltSegment struct {
	segment uint64
	data    []byte
}

// frames returns a reader that expects the frame after the last accepted one.
func (r *recovery) frames() *frameReader { return newFrameReader(&r.log.meta, &r.log.next) }

// readLog reads the segments that the meta names, in order, into l.image. Unless the log is intact or ends in a torn write, it
// sets r.corrupt and reports the missing entries.
//
// An error means that a file could not be accessed, or is too large to be a segment. Corrupt contents are not an error.
func (r *recovery) readLog() error {
	l := r.log
	for n := l.meta.firstSegment; n <= l.meta.lastSegment; n++ {
		data, badBlocks, err := readBlocks(l.dir, segmentName(n), l.block)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}

		// The meta names this segment, so a file that does not exist is treated like one whose first frame is corrupt.
		corruption := "the segment is missing"
		l.offset = 0
		r.badBlocks = badBlocks
		if err == nil {
			data, corruption = r.readSegment(n, data)
			l.written += l.offset
		}
		l.size = int64(len(data))
		r.lastData = data

		if corruption != "" {
			return r.giveUpTail(n, corruption)
		}
	}
	return nil
}

// giveUpTail ends the log at l.offset of segment n, and reports what may have been acknowledged beyond that point.
func (r *recovery) giveUpTail(n uint64, corruption string) error {
	l := r.log
	r.corrupt = &corruptTail{segment: n, at: int(l.offset), later: r.segmentsAfter(n)}
	missing, err := r.lastAcknowledged(r.corrupt, r.lastData)
	if err != nil {
		return err
	}

	// RepairTail tells the operator that not even the end of the log is known.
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
	// The commit index in the last frame that was read is safe, because it covers only entries that were durable by then.
	l.meta.hard.Commit = min(l.meta.hard.Commit, l.next.commit)
	return nil
}

// readSegment applies the frames of segment n to l.image, up to the first one that can be neither read nor rebuilt. It
// advances l.offset from zero to that frame.
//
// The first result is data, or a repaired copy of it. corruption is empty if the segment is complete, or if the log ends in
// it with at most a torn write. Otherwise durable data is unusable, and corruption describes why for the operator.
func (r *recovery) readSegment(n uint64, data []byte) (_ []byte, corruption string) {
	l := r.log
	frames := r.frames()
	at := 0
	rebuiltAny := false

	// Read up to the closing frame, which a full segment has as its last. That sets l.image.ended, and the first frame of the
	// next segment clears it, so the flag means nothing at offset zero.
	for at == 0 || !l.image.ended {
		content, badParity := frames.frameAt(n, data, at)
		if content == nil && frames.nothingAt(data, at) {
			break
		}

		// A single corrupt block is rebuilt, whether or not the frame was durable. Keeping a frame is always safe.
		if content == nil || badParity {
			// Copy before repairing: data aliases the file and the entries read so far.
			if !rebuiltAny {
				data = bytes.Clone(data)
			}
			content, _ = frames.rebuildFrame(n, data, at)
			if content == nil {
				break
			}
			rebuiltAny = true
			r.noteRepair(replica.RepairSector, segmentName(n), at, "a block was rebuilt")
		}

		// If the frame is refused, r.rebuilt need not list this segment: it becomes the last one, which prepareToAppend
		// replaces by the data that is returned here.
		corruption = r.acceptFrame(n, data, at, content)
		if corruption != "" {
			return data, corruption
		}
		at += frameBytes(len(content), l.block)
		l.offset = int64(at)
	}
	if rebuiltAny {
		r.rebuilt = append(r.rebuilt, rebuiltSegment{n, data})
	}

	switch {
	case at == 0:
		// A segment gets its name only after its first frame is durable, so that frame cannot be torn.
		return data, "the first frame of the segment cannot be read"
	case l.image.ended:
		// The segment has its closing frame, so no further frame is expected in it. Even if it is the last segment, the meta
		// cannot know of a later durable frame: the first meta that records a frame of the next segment also names that segment.
		return data, ""
	}

	corruption = r.evidenceOfDurableFrame(n, data, at)
	if corruption == "" {
		r.noteEndOfLog(n, data, at)
	}
	return data, corruption
}

// acceptFrame applies the frame at an offset of segment n, whose checksums are valid. If the frame is unusable all the same, it
// describes why.
//
// What it has applied of such a frame stays in l.image. If the file has the wrong size, that is only the segment's first record,
// which truly says where the log ended and which snapshot it named. If a record is invalid, it is the records before that one,
// although the frame is cut off on the disk. Neither a crash nor a failing disk produces such a frame.
func (r *recovery) acceptFrame(n uint64, data []byte, at int, content []byte) (corruption string) {
	l := r.log
	header, _ := readFrame(data[at:], l.meta.life, n, uint64(at))
	if l.options.LoadBytes != 0 {
		// Entries point into content. Without a copy they would keep the whole segment in memory, which may be mostly padding.
		content = bytes.Clone(content)
	}

	// A torn write cannot produce invalid records under a valid checksum, so they always count as corruption.
	l.image.index.at = location{n, int64(at)}
	corruption = l.image.replay(content, at == 0)
	if corruption != "" {
		return corruption
	}

	// A segment is preallocated, and its first frame records its size. A file of another size has been truncated or
	// extended since, so its end proves nothing. This fails at the first frame, and gives up the whole segment.
	if int64(len(data)) != l.image.size {
		return fmt.Sprintf("it has %d bytes, and had %d", len(data), l.image.size)
	}

	if at == 0 {
		l.noteStart(n, l.image.size)
	}
	l.image.evict(cmp.Or(l.options.LoadBytes, ^uint64(0)), header.commit)

	// The commit index is stored in the meta with each new term or vote, and in every frame. A frame with the meta's
	// hardStateSeq was written after that term and vote, so its commit index is the newer one.
	if header.hardStateSeq == l.meta.hardStateSeq {
		l.meta.hard.Commit = header.commit
	}

	// The next frame must have the next number, and must repeat the checksum of this header.
	l.next = header
	l.next.number++
	l.next.before = header.check
	return ""
}

// evidenceOfDurableFrame looks for evidence that a durable frame was at an offset of segment n, where no usable one is now. It
// describes the first that it finds, or returns "". It also notes in r.staleFrames any later frames that are no evidence.
func (r *recovery) evidenceOfDurableFrame(n uint64, data []byte, at int) string {
	l := r.log
	number := l.next.number

	switch {
	case n < l.meta.lastSegment:
		// The closing frame of a segment is durable before the next segment begins.
		return "a frame cannot be read, and later segments follow"

	case l.meta.durable >= number:
		// The meta records the frame as durable; see mark.go.
		return fmt.Sprintf("frame %d cannot be read, but %d was durable", number, l.meta.durable)

	case r.endsBeforeCommit():
		// A frame that held committed entries is gone. writeHardState records the durable frames with each commit index, so
		// the previous case covers the metas that it writes. This one is for a meta from v0.4.0 or earlier, which did not.
		return fmt.Sprintf("the log ends at %d, but %d was durable", l.image.last().Index, l.meta.hard.Commit)
	}

	// The mere existence of a later frame is no evidence: one fsync may cover several frames, and a power loss may keep any of
	// them. Its header must say that this frame was durable.
	for later := range r.frames().headersFrom(n, data, at+l.block) {
		if later.durable >= number {
			return fmt.Sprintf("frame %d cannot be read, but a later one says that %d was durable", number, later.durable)
		}
		r.staleFrames = true
	}

	// Zeros or garbage look like an incomplete write. Read errors in several blocks do not: the frame may be complete.
	if r.hidesFrame(n, data, r.badBlocks, at) {
		return fmt.Sprintf("the disk fails to read several blocks where frame %d may have been durable", number)
	}
	return ""
}

// endsBeforeCommit reports whether neither the log read so far nor its latest snapshot reaches the commit index. The
// stored commit index never exceeds what is durable (see core.HardState), so this proves that durable entries are gone.
func (r *recovery) endsBeforeCommit() bool {
	l := r.log
	return l.meta.hard.Commit > max(l.image.last().Index, l.image.latest.Index)
}

// noteEndOfLog notes what follows the offset of segment n at which the log ends without corruption.
func (r *recovery) noteEndOfLog(n uint64, data []byte, at int) {
	l := r.log

	// Unreadable blocks may hold frames that were never durable, and may become readable again. After a clean shutdown
	// there are no such frames.
	if len(r.badBlocks) > 0 && l.meta.phase != phaseClosed {
		r.staleFrames = true
	}

	// The rest only decides whether to report a torn write to the operator. That takes a trace of a header for this segment
	// and offset, which the old frames in a recycled file are not. There are two kinds of trace: a header with a wrong
	// checksum, whose fields readFrame returns although it fails, and a header that can be rebuilt. Without either, torn is
	// zero.
	torn, _ := readFrame(data[at:], l.meta.life, n, uint64(at))
	header, found := r.frames().nextHeader(n, data, at) // the first that headersFrom yields
	if found && int(header.offset) == at {
		torn = header
	}
	if torn.segment == n && torn.life == l.meta.life {
		r.noteRepair(replica.RepairTorn, segmentName(n), at, "the last write was cut short")
	}
}

// lastAcknowledged returns the value for core.HardState.Missing. data is the segment in which corrupt begins. The result is:
//
//   - the last entry that this replica may have acknowledged; or
//   - unknownEntry, if that entry cannot be determined; or
//   - zero, if there is no evidence of any durable frame in corrupt.
//
// Every header records the last entry of the log after its frame, so the newest header suffices even if all contents are
// gone. That holds even if its frame truncates entries and was never synced: the result is then the same as if the sync had
// finished just before the crash. The difficulty is to know whether the newest readable header is the newest that was
// written.
func (r *recovery) lastAcknowledged(corrupt *corruptTail, data []byte) (core.EntryID, error) {
	l := r.log

	// newest is the readable header with the highest number. Its number is zero if there is none.
	newest := frame{}
	// sawLastSegment is set if the last segment that the meta names exists and has its full size.
	sawLastSegment := false
	// mayHideNewer is set if read errors may hide a frame after newest.
	mayHideNewer := false

	// scan overwrites both flags, because only the last segment matters for them: a frame that is hidden in an earlier
	// one is older than the first header of the next.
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
		// No read error, header or commit index shows a durable frame in corrupt, and neither does the meta. No later segment
		// does either, because a running log records a segment's first frame as durable in the meta that names the segment.
		//
		// For the same reason, only an interrupted recovery leaves this state: it has given up a whole segment, and has
		// stopped before it created the replacement. It has stored what is missing, and reportMissing keeps that.
		return core.EntryID{}, nil

	case l.meta.phase == phaseClosed && l.meta.durable >= newest.number:
		// The log was closed cleanly and no frame was written since, so the meta has its exact end. In the other phases,
		// acknowledged frames may follow the last one that the meta knows.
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
