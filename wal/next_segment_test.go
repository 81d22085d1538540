package wal

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// atOnce is an Options.Background whose tasks finish as early as they can.
func atOnce(task func()) (wait func()) {
	task()
	return func() {}
}

// fillCounter counts the files that are preallocated, and can refuse them.
type fillCounter struct {
	vfs.Dir
	fills int
	full  bool
}

func (d *fillCounter) Create(name string) (vfs.File, error) {
	if name == newName {
		d.fills++
		if d.full {
			return nil, vfs.ErrFull
		}
	}
	return d.Dir.Create(name)
}

func TestSegmentsArePreallocatedInTheBackground(t *testing.T) {
	for _, failing := range []bool{false, true} {
		w := newWorkload()
		dir, inBackground := &fillCounter{Dir: w.files}, 0
		w.options.Background = func(task func()) func() {
			inBackground++
			dir.full = failing
			defer func() { dir.full = false }()
			return atOnce(task)
		}
		w.log = New(dir, w.options)
		must(w.log.Open())
		dir.fills = 0
		for w.log.next.segment < 4 || w.log.prealloc.nextSegment == nil {
			must(nil, w.write(replica.Write{Entries: w.entries(1, 100)}))
			must(nil, w.sync())
		}
		want := 0
		if failing {
			want = 3
		}
		if inBackground != 4 || dir.fills-inBackground != want {
			t.Errorf("%d segments were prepared in the background and %d by a write, want 4 and %d", inBackground, dir.fills-inBackground, want)
		}
		must(nil, w.log.Close())
		if names, _ := dir.Names(); slices.Contains(names, newName) {
			t.Error("Close leaves the spare file")
		}
		if opened, err := New(dir, w.options).Open(); err != nil || len(opened.State.Entries) != len(w.writes) {
			t.Errorf("the log has %d of %d entries, error %v", len(opened.State.Entries), len(w.writes), err)
		}
	}
}

func TestALargeWriteDoesNotUseTheSpare(t *testing.T) {
	w := newWorkload()
	w.options.Background = atOnce
	must(nil, w.begin())
	for w.log.prealloc.nextSegment == nil {
		must(nil, w.write(replica.Write{Entries: w.entries(1, 100)}))
		must(nil, w.sync())
	}
	must(nil, w.write(replica.Write{Entries: w.entries(1, 3*int(w.options.SegmentBytes))}))
	if size, err := w.log.segment.Size(); err != nil || size != w.log.size {
		t.Errorf("the segment has %d bytes instead of %d, error %v", size, w.log.size, err)
	}
}

// pacedLog returns a workload whose log preallocates segments of 8 MiB in pieces.
func pacedLog() *workload {
	w := newWorkload()
	w.options.SegmentBytes = 8 << 20
	w.options.Background = atOnce
	w.options.Lock = new(sync.Mutex)
	must(nil, w.begin())
	return w
}

func (w *workload) writeAndSync(bytes int) {
	must(nil, w.write(replica.Write{Entries: w.entries(1, bytes)}))
	must(nil, w.sync())
}

func TestPreallocationKeepsStepWithTheWrites(t *testing.T) {
	w := pacedLog()
	var before int64
	for w.log.offset < w.log.size/8*7 {
		w.writeAndSync(64 << 10)
		now := w.log.size - w.log.Usage().UnallocatedBytes
		if now-before > sparePieceBytes {
			t.Fatalf("at offset %d, %d bytes were preallocated at once", w.log.offset, now-before)
		}
		before = now
	}

	data, _ := w.files.Read(newName)
	if int64(len(data)) != w.log.size || !isZero(data) {
		t.Errorf("the spare file has %d of %d bytes", len(data), w.log.size)
	}
}

func TestSpareOfAnySizeCanBeReadAgain(t *testing.T) {
	w := newWorkload()
	w.options.SegmentBytes = 1_500_000
	w.options.Background = atOnce
	w.options.Lock = new(sync.Mutex)
	must(nil, w.begin())
	for w.log.next.segment < 3 {
		w.writeAndSync(50_000)
	}
	must(nil, w.log.Close())

	opened, err := New(w.files, w.options).Open()
	if err != nil || len(opened.State.Entries) != int(w.tail.Index) {
		t.Errorf("the log has %d of %d entries, error %v", len(opened.State.Entries), w.tail.Index, err)
	}
}

// Whatever the sizes of the segments, the blocks and the writes are, and however a segment was preallocated, the next start
// finds every entry. Most of the sizes are no multiple of the pieces or of the buffer of zeros.
func TestSegmentsOfRandomSizesCanBeReadAgain(t *testing.T) {
	for seed := range testsize.Scale[uint64](12, 30, 200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newWorkload()
		w.options.SegmentBytes = 64<<10 + rng.Int64N(4*sparePieceBytes)
		w.options.BlockBytes = vfs.SectorBytes << rng.IntN(4)
		w.files.BlockBytes = w.options.BlockBytes
		if seed%4 != 0 {
			w.options.Background = atOnce
		}
		if seed%4 != 1 {
			w.options.Lock = new(sync.Mutex)
		}

		// The largest writes end a segment before the next one is complete.
		writeBytesMax := int(w.options.SegmentBytes) >> rng.IntN(5)
		must(nil, w.begin())
		for w.log.next.segment < 3 {
			w.writeAndSync(1 + rng.IntN(writeBytesMax))
		}

		opened, err := New(w.files.Crash(rng.IntN), w.options).Open()
		if last, chain := endOf(&opened.State); err != nil || last != w.tail.EntryID || chain != w.tail.Digest {
			t.Errorf("seed %d, segments of %d bytes: the log ends at %v instead of %v, error %v",
				seed, w.options.SegmentBytes, last, w.tail.EntryID, err)
		}
	}
}

func TestLargeWriteCompletesThePreallocation(t *testing.T) {
	w := pacedLog()
	w.writeAndSync(3 << 20)
	w.writeAndSync(6 << 20)
	size, err := w.log.segment.Size()
	if err != nil || size != w.options.SegmentBytes || w.log.next.segment != 2 {
		t.Errorf("segment %d has %d bytes, error %v", w.log.next.segment, size, err)
	}
}
