package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file reads the log at startup, and tells a torn write from corruption.
//
// The log is a sequence of numbered frames in segment files. A full segment ends with a closing frame. The meta, which is the
// record in the vote files, has the hard state, the range of segments, and the number of a frame that is known to be durable.
// Every frame's header also records the last frame that was durable when it was written.
//
// The log ends before the first frame that can be neither read nor rebuilt from its parity block:
//
//	frame      1     2     3     4     5     6
//	         [ok]  [ok]  [ok]  [XX]  [ok]  [ok]  zeros ...
//
//	headers 5 and 6 and the meta say   frame 4 is     and recovery
//	all: "frame 3 was durable"         a torn write   drops frames 4 to 6, which no fsync of the segment has covered
//	any: "frame 4 or later was"        corrupt        drops them too, and reports their entries as missing (read_missing.go)
//
// The invariant is that any evidence of a durable frame is believed. To overlook it would let the replica vote for a candidate
// that lacks a committed entry. The mere possibility is no evidence, because it exists after every power loss.
//
// Nothing in this file writes to the disk. Later steps of recovery act on its results:
//
//	l.image              the log in memory, after the accepted frames
//	l.next               the last accepted header, but with the number and the predecessor that the next frame must have
//	l.offset             where the next frame begins in the last segment that was read
//	r.lastData           that segment's contents, with any rebuilt blocks
//	l.meta.hard.Commit   the commit index that is valid for l.image

// lostSuffix is the part of the log that recovery must give up although some of it was durable. It begins at the first
// unusable frame and includes everything after it, even frames that are intact, because a log cannot have a gap.
type lostSuffix struct {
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

// readLog reads the segments that the meta names, in order, into l.image. At the first corruption, it stops and calls
// giveUpSuffix, which sets r.corrupt and reports what is missing.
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
			return r.giveUpSuffix(n, corruption)
		}
	}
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

		// A refused frame makes this segment the last of the log. Recovery rewrites that one from r.lastData in any case, so
		// r.rebuilt, the list of segments to rewrite, need not have it.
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
		// No frame follows the closing one in this segment. If the meta names no later segment, it records no later frame as
		// durable either: one write of the meta adds a segment and records its first frame.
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
// A refusal does not undo what was applied to l.image:
//
//   - In a file of the wrong size, that is the first record. It is intact, and only restates the log's end and its snapshot.
//   - In a frame with an invalid record, it is the records before that one, so l.image may be ahead of the repaired files.
//     Recovery does not defend against that: it takes a faulty writer, because the checksums are valid.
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

	// Limit the committed entries that stay in memory to Options.LoadBytes, if that is set.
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

	// headersFrom yields each later header that is intact or can be rebuilt. Its existence is no evidence: one fsync may cover
	// several frames, and a power loss may keep any of them. It must say that this frame was durable.
	for later := range r.frames().headersFrom(n, data, at+l.block) {
		if later.durable >= number {
			return fmt.Sprintf("frame %d cannot be read, but a later one says that %d was durable", number, later.durable)
		}
		r.staleFrames = true
	}

	// Zeros or garbage look like an incomplete write. Read errors do not: the frame may be complete. hidesFrame reports whether
	// the log was open when it ended, and the disk has failed to read at least two blocks where this frame would be.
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

	// The rest only decides whether to report a torn write to the operator, which takes a trace of a header for this segment.
	// One trace is a header with a wrong checksum: readFrame then fails, but still returns the fields. It returns zero for
	// anything else, such as the old frames in a recycled file. The other trace is a header that can be rebuilt.
	torn, _ := readFrame(data[at:], l.meta.life, n, uint64(at))
	header, found := r.frames().nextHeader(n, data, at) // the first that headersFrom yields
	if found && int(header.offset) == at {
		torn = header
	}
	if torn.segment == n && torn.life == l.meta.life {
		r.noteRepair(replica.RepairTorn, segmentName(n), at, "the last write was cut short")
	}
}
