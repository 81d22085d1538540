package wal

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// location is the place of a frame.
type location struct {
	segment uint64
	offset  int64
}

// frameIndex finds the frames that hold entries. It is sparse, and only in memory.
//
// Each landmark stands for the entries from its position to the next landmark's. They are in the frames from its location
// on, within one segment. Wherever the log was truncated or reset there is a landmark, so no later frame replaces them.
type frameIndex struct {
	landmarks []landmark
	last      core.Index      // of the entries that were last noted
	continues bool            // the log has not been reset since
	at        location        // of the frame that is being read or built
	shift     threshold.Shift // that of the Log, from its first append on
}

type landmark struct {
	location
	before position
}

// landmarkBytes is the usual distance between landmarks, and so the most that a fetch has to skip.
const landmarkBytes = 256 << 10

// note records that the current frame appends n entries after before.
func (x *frameIndex) note(before position, n int) {
	continues := x.continues && before.Index == x.last
	x.last, x.continues = before.Index+core.Index(n), true
	if k := len(x.landmarks) - 1; continues && k >= 0 {
		if m := &x.landmarks[k]; m.segment == x.at.segment && x.at.offset-m.offset < threshold.Bytes[int64](x.shift, landmarkBytes) {
			return
		}
	}
	x.landmarks = append(x.landmarks[:x.countBefore(before.Index)], landmark{x.at, before})
}

// countBefore returns the number of landmarks whose position precedes i.
func (x *frameIndex) countBefore(i core.Index) int {
	return sort.Search(len(x.landmarks), func(k int) bool { return x.landmarks[k].before.Index >= i })
}

// dropSegment forgets segment n and all earlier ones.
func (x *frameIndex) dropSegment(n uint64) {
	for len(x.landmarks) > 0 && x.landmarks[0].segment <= n {
		x.landmarks = x.landmarks[1:]
	}
}

// fetchLandmarksMax bounds the part of the index that a fetch copies. It usually covers 64 MiB.
const fetchLandmarksMax = 256

// PrepareFetch returns a function that answers f, so that a host can read entries without delaying the log; see
// replica.Fetch.Deferred. PrepareFetch itself is a call of the owner, and does no I/O. With Options.Lock, read may run
// concurrently with all methods but Close. It reads at most about twice f.BytesMax from the files.
func (l *Log) PrepareFetch(f *replica.Fetch) (read func()) {
	k := l.image.index.countBefore(f.First) - 1
	if k < 0 { // there was no space to keep the entry
		return func() {}
	}

	r := &fetcher{
		Fetch:    f,
		dir:      l.dir,
		life:     l.meta.life,
		block:    l.block,
		end:      location{l.next.segment, l.offset},
		buffered: bytes.Clone(l.content),
		budget:   2 * int64(min(f.BytesMax, 1<<40)),
	}
	landmarks := l.image.index.landmarks[k:]
	landmarksMax := threshold.Count(l.shift, fetchLandmarksMax)
	landmarks = slices.Clone(landmarks[:min(len(landmarks), landmarksMax+1)])

	return func() {
		err := r.read(landmarks, landmarksMax)
		defer l.guard()()
		if len(f.Entries) == 0 && landmarks[0].segment >= l.shared.keptFrom { // otherwise the file may have been recycled
			f.Err = err
		}
	}
}

// fetcher is a fetch in progress. It has copies of what it needs of the log.
type fetcher struct {
	*replica.Fetch
	dir      vfs.Dir
	life     Life
	block    int
	end      location // of the frame that was not written yet
	buffered []byte   // its content

	taken  uint64 // the size of the entries so far
	full   bool
	budget int64 // bytes of frames
}

func (r *fetcher) read(landmarks []landmark, landmarksMax int) error {
	for k := 0; k < min(len(landmarks), landmarksMax) && !r.done(); k++ {
		last := r.Last
		if k+1 < len(landmarks) {
			last = min(last, landmarks[k+1].before.Index)
		}
		err := r.readFrom(landmarks[k], last)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *fetcher) next() core.Index { return r.First + core.Index(len(r.Entries)) }

func (r *fetcher) done() bool {
	return r.full || r.next() > r.Last || (r.budget <= 0 && len(r.Entries) > 0)
}

// readFrom takes the entries up to last from the frames of a landmark.
func (r *fetcher) readFrom(m landmark, last core.Index) error {
	file, err := r.dir.Open(segmentName(m.segment))
	if err != nil {
		return err
	}
	defer file.Close()

	at, before := m.location, m.before
	for before.Index < last && !r.done() {
		content, err := r.readContent(file, at)
		if err == nil {
			before, err = r.take(content, before, last)
		}
		if err != nil {
			return fmt.Errorf("wal: %s at %d: %w", segmentName(at.segment), at.offset, err)
		}

		size := int64(frameBytes(len(content), r.block))
		at.offset += size
		if len(r.Entries) > 0 {
			r.budget -= size
		}
	}
	return nil
}

var errFrame = fmt.Errorf("%w: the frame cannot be read", replica.ErrCorrupt)

// readContent returns the verified content of a frame, in memory of its own. The last frame may still be in the buffer.
func (r *fetcher) readContent(file vfs.File, at location) ([]byte, error) {
	if at == r.end {
		return r.buffered, nil
	}

	var header [frameHeaderBytes]byte
	if _, err := file.ReadAt(header[:], at.offset); err != nil && err != io.EOF {
		return nil, unreadable(err)
	}
	f, ok := readFrame(header[:], r.life, at.segment, uint64(at.offset))
	if !ok {
		return nil, errFrame
	}

	content := make([]byte, f.length)
	if _, err := file.ReadAt(content, at.offset+frameHeaderBytes); err != nil && err != io.EOF {
		return nil, unreadable(err)
	}
	if digest.Bytes(0, content) != f.content {
		return nil, errFrame
	}
	return content, nil
}

// take adds the wanted entries of a frame that follow before, up to last. It returns the position after those that it has
// passed.
func (r *fetcher) take(content []byte, before position, last core.Index) (position, error) {
	entries, ok := entriesIn(content)
	if !ok {
		return before, errFrame
	}

	for i := range entries {
		e := &entries[i]
		if e.Index <= before.Index || e.Index > last {
			continue
		}
		if e.Index != before.Index+1 {
			return before, errFrame
		}
		if e.Index == r.next() {
			r.full = len(r.Entries) > 0 && r.taken+e.Bytes() > r.BytesMax
			if r.full {
				break
			}
			if len(r.Entries) == 0 {
				r.PrevDigest = before.digest
			}
			r.Entries = append(r.Entries, *e)
			r.taken += e.Bytes()
		}
		before = positionOf(e)
	}
	return before, nil
}
