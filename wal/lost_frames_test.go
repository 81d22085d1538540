package wal

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// After a crash, some blocks of the last frames are zeroed, or fail every read. Recovery finds everything or reports it as
// missing. Without a mark, zeros in the very last frame may pass for a torn write, so that frame then gets none.
func TestLostFramesAreReported(t *testing.T) {
	t.Run("unmarked", func(t *testing.T) { loseFrames(t, endUnmarked) })
	t.Run("marked", func(t *testing.T) { loseFrames(t, endMarked) })
}

func loseFrames(t *testing.T, how ending) {
	w, want, _ := end(t, how, 0)
	var frames []Frame
	must(nil, ExplainLog(w.files, func(f *Frame) error { frames = append(frames, *f); return nil }))
	frames = frames[len(frames)-8:]

	for seed := range testsize.Pick[uint64](500, 20_000) {
		rng, files, bad := rand.New(rand.NewPCG(seed, 1)), w.files.Clone(), map[string][]int64{}
		files.Restart()
		zeroes, candidates := seed%2 == 0, frames
		if zeroes && how == endUnmarked {
			candidates = frames[:len(frames)-1]
		}
		for range 1 + rng.IntN(3) {
			f := candidates[rng.IntN(len(candidates))]
			data, _ := files.Read(f.File)
			for range 2 {
				at := f.Offset + rng.Int64N(f.Bytes/vfs.SectorBytes)*vfs.SectorBytes
				bad[f.File] = append(bad[f.File], at)
				clear(data[at:][:vfs.SectorBytes])
			}
			files.Put(f.File, data)
		}
		files.Fault = func(op vfs.Op) vfs.Fault {
			for _, at := range bad[op.Name] {
				if !zeroes && op.Kind == vfs.OpRead && op.Offset <= at && at < op.Offset+int64(op.Bytes) {
					return vfs.FaultError
				}
			}
			return vfs.FaultNone
		}
		if got, text := w.judge(files, want, want); got != outcomeWhole && got != outcomeMissing {
			t.Fatalf("seed %d: the blocks %v are lost (zeroed: %t), and recovery does not report that: %s", seed, bad, zeroes, text)
		}
	}
}

// Release v0.4.0 stored a commit index in the meta without recording which frames were durable. If the last frame is then
// destroyed, that index is the only evidence that this was no torn write.
func TestCommitIndexAloneShowsALostFrame(t *testing.T) {
	w := newWorkload()
	w.options.DefersMark = true
	all(t, w.begin, func() error { return w.write(replica.Write{Entries: w.entries(3, 10)}) }, w.sync)
	lastFrame := w.log.offset
	all(t, func() error { return w.write(replica.Write{Entries: w.entries(2, 10)}) }, w.sync)

	// This is writeHardState without the durable frames.
	w.log.meta.number++
	w.log.meta.hardStateSeq++
	w.log.meta.hard = core.HardState{Term: 2, Commit: 5}
	must(nil, w.log.writeMetaFile(0))
	must(nil, w.log.syncMeta())

	must(w.log.segment.WriteAt(make([]byte, w.log.offset-lastFrame), lastFrame))
	must(nil, w.log.segment.Sync())

	got := w.open(t)
	if h := got.State.HardState; len(got.State.Entries) != 3 || h.Commit > 3 || h.Missing != unknownEntry {
		t.Errorf("%d entries and %+v, want 3, no later one committed, and unknown ones missing", len(got.State.Entries), h)
	}
	const want = "the log ends at 3, but 5 was durable"
	if len(got.Repairs) != 1 || got.Repairs[0].What != want {
		t.Errorf("recovery reports %+v, want %q", got.Repairs, want)
	}
}

// Intact frames do not make up for an entry that does not continue the one before, wherever it is.
func TestBrokenChainIsRefused(t *testing.T) {
	for broken := range 4 {
		w := newWorkload()
		entries := w.entries(4, 10)
		entries[broken].Digest++
		all(t, w.begin, func() error { return w.write(replica.Write{Entries: entries}) }, w.sync)
		if _, err := New(w.files, w.options).Open(); !errors.Is(err, replica.ErrCorrupt) {
			t.Errorf("entry %d has a wrong digest, and Open returns %v", broken+1, err)
		}
	}
}

// No torn write has a valid checksum, so a last frame with invalid records is corrupt even if nothing says that it was durable.
func TestLastFrameWithInvalidRecordsIsReported(t *testing.T) {
	w := newWorkload()
	all(t, w.begin, w.grow(10), w.sync)
	at := w.log.offset
	const unknownRecord = 0xff
	all(t, func() error { return w.log.writeFrame([]byte{unknownRecord}) })

	o := w.open(t)
	if len(o.Repairs) != 1 || o.Repairs[0].Kind != replica.RepairMissing || o.Repairs[0].Offset != at {
		t.Errorf("the repairs are %v, want missing entries at offset %d", o.Repairs, at)
	}
}

// If no frame is readable, recovery creates a segment. Its first frame must name the snapshot after which the log begins,
// because a crash may leave no other frame.
func TestSegmentThatReplacesTheWholeLogNamesTheSnapshot(t *testing.T) {
	w := newWorkload()
	all(t, w.begin, w.grow(10), w.sync)
	covered := w.tail.EntryID
	all(t, w.publish(w.tail, 0), w.sync, w.log.Close)
	must(nil, w.files.Remove(segmentName(1)))
	w.open(t)

	data, _ := w.files.Read(segmentName(1))
	content, _ := newFrameReader(&w.log.meta, new(frame)).frameAt(1, data, 0)
	var first image
	corruption := first.replay(content, true)
	if corruption != "" || first.base.EntryID != covered || first.latest.EntryID != covered {
		t.Errorf("the first frame begins the log after %v, and names the snapshot %v, want %v; corruption: %q",
			first.base.EntryID, first.latest.EntryID, covered, corruption)
	}
}
