package wal

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// withBadSectors returns a copy of files in which every read of the sectors at some offsets of one file fails.
func withBadSectors(files *vfs.Mem, name string, offsets ...int64) *vfs.Mem {
	files = files.Clone()
	files.Fault = func(o vfs.Op) vfs.Fault {
		covers := func(at int64) bool { return at >= o.Offset && at < o.Offset+int64(o.Bytes) }
		if o.Kind == vfs.OpRead && o.Name == name && slices.ContainsFunc(offsets, covers) {
			return vfs.FaultError
		}
		return vfs.FaultNone
	}
	return files
}

// forBlockSizes runs test on open logs that have synced four frames, of two and three blocks in turn.
func forBlockSizes(t *testing.T, test func(t *testing.T, w *workload, block int64)) {
	for _, block := range []int{vfs.SectorBytes, 4 << 10, 8 << 10} {
		t.Run(fmt.Sprint(block), func(t *testing.T) {
			w := newWorkload()
			w.options.BlockBytes = block
			w.options.SegmentBytes = 24 * int64(block)
			all(t, w.begin)
			for i := range 4 {
				all(t, func() error { return w.write(replica.Write{Entries: w.entries(1, 10+i%2*block)}) }, w.sync)
			}
			test(t, w, int64(block))
		})
	}
}

// Whichever blocks fail to read after a crash, each synced entry is found or reported as missing, also by the next start.
func TestReadErrorsLoseNothingSilently(t *testing.T) {
	forBlockSizes(t, func(t *testing.T, w *workload, block int64) {
		const blocks = 10 // those of the four frames
		for set := range 1 << blocks {
			var bad []int64
			for i := range int64(blocks) {
				if set>>i&1 != 0 {
					bad = append(bad, w.log.offset-(blocks-i)*block)
				}
			}

			files := withBadSectors(w.files, segmentName(1), bad...)
			for start := range 2 {
				o, err := New(files, w.options).Open()
				reported := o.State.HardState.Missing.UpToDate(w.tail.EntryID) && (start > 0 || len(o.Repairs) > 0)
				if err != nil || (len(o.State.Entries) < 4 && !reported) {
					t.Fatalf("bad sectors %v, start %d: %d entries, missing %v, repairs %v, error %v",
						bad, start, len(o.State.Entries), o.State.HardState.Missing, o.Repairs, err)
				}
				files.Fault = nil
				files.Restart()
			}
		}
	})
}

// Read errors that cannot hide a durable frame must not make a replica depend on a leader.
func TestHarmlessReadErrors(t *testing.T) {
	forBlockSizes(t, func(t *testing.T, w *workload, block int64) {
		check := func(what string, files *vfs.Mem, name string, bad ...int64) {
			t.Helper()
			o, err := New(withBadSectors(files, name, bad...), w.options).Open()
			if err != nil || len(o.State.Entries) < 4 || o.State.HardState != (core.HardState{Term: 1, Vote: 2}) {
				t.Errorf("%s, at %v of %s: %d entries, %+v, error %v", what, bad, name, len(o.State.Entries), o.State.HardState, err)
			}
		}
		vote := replica.Write{HardStateSet: true, HardState: core.HardState{Term: 1, Vote: 2}}
		all(t, func() error { return w.write(vote) }, w.sync)

		segment, end := segmentName(1), w.log.offset
		for at := int64(0); at < w.log.size; at += block {
			check("one block", w.files, segment, at, at+block-vfs.SectorBytes)
		}
		check("unused blocks", w.files, segment, end+block, end+2*block, end+3*block)
		for _, name := range metaNames {
			check("a vote file", w.files, name, 0, block)
		}

		all(t, func() error { return w.write(replica.Write{Entries: w.entries(1, 3*int(block))}) }, w.log.writeBuffered)
		for at := end; at < w.log.offset; at += block {
			torn := w.files.Clone()
			data, _ := torn.Read(segment)
			clear(data[at:])
			torn.Put(segment, data)
			check("a torn sector", torn, segment, at)
			if at > end {
				check("a torn sector and an unused one", torn, segment, at, w.log.offset)
			}
		}

		all(t, w.log.Close)
		check("after a clean shutdown", w.files, segment, w.log.offset, w.log.offset+block)
	})
}

// A replica without a leader can refuse to start, and then loses nothing if the disk recovers.
func TestReadErrorsReachCheckDiscard(t *testing.T) {
	forBlockSizes(t, func(t *testing.T, w *workload, block int64) {
		refused := errors.New("refused")
		w.options.CheckDiscard = func(string, *core.State) error { return refused }
		w.files = withBadSectors(w.files, segmentName(1), w.log.offset-2*block, w.log.offset-block)
		if v, err := Verify(w.files); err != nil || v.Missing != w.tail.EntryID.String() {
			t.Errorf("the verdict is %+v, error %v", v, err)
		}
		if err := w.begin(); !errors.Is(err, refused) {
			t.Fatalf("got %v, want a refusal", err)
		}

		w.files.Fault = nil
		if n := len(w.open(t).State.Entries); n != 4 {
			t.Errorf("%d entries are left", n)
		}
	})
}

func TestUnreadableLogIsNotNew(t *testing.T) {
	w := newWorkload()
	all(t, w.steps()[:3]...)
	must(nil, w.files.Remove(metaNames[1]))
	w.files.Fault = func(o vfs.Op) vfs.Fault {
		if o.Kind == vfs.OpRead {
			return vfs.FaultError
		}
		t.Fatalf("the start changes the directory: %v", o)
		return vfs.FaultNone
	}
	if err := w.begin(); !errors.Is(err, replica.ErrCorrupt) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestTransientReadErrorChangesNothing(t *testing.T) {
	w := newWorkload()
	all(t, w.steps()...)
	want, err := New(w.files.Clone(), w.options).Open()
	must(nil, err)

	for failAt, reads := 1, 1; failAt <= reads; failAt++ {
		reads = 0
		files := w.files.Clone()
		files.Fault = func(o vfs.Op) vfs.Fault {
			if o.Kind == vfs.OpRead {
				reads++
				if reads == failAt {
					return vfs.FaultError
				}
			}
			return vfs.FaultNone
		}

		l := New(files, w.options)
		got, err := l.Open()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("read %d fails: %+v, repairs %v, error %v", failAt, got.State.HardState, got.Repairs, err)
			continue
		}
		// A journal replaces itself if it cannot read its snapshot after Open.
		if _, err := l.ReadSnapshot(&got.State.Snapshot, 0, make([]byte, 1)); err != nil {
			t.Errorf("read %d fails: %v", failAt, err)
		}
	}
}

// A frame that was never durable follows a torn one, and cannot be read during recovery. It must be erased all the same,
// because its blocks may become readable again.
func TestUnreadableFrameAfterTheEndIsErased(t *testing.T) {
	w := newWorkload()
	all(t, w.begin, w.grow(10), w.sync, w.restart) // the meta now records the last frame as durable
	end := w.log.offset
	all(t, w.grow(1000), w.log.writeBuffered)
	stale := w.log.offset
	all(t, w.grow(10), w.log.writeBuffered)

	segment := segmentName(1)
	data, _ := w.files.Read(segment)
	clear(data[end:stale])
	w.files.Put(segment, data)
	w.files = withBadSectors(w.files, segment, stale, stale+vfs.SectorBytes)

	o := w.open(t)
	if len(o.State.Entries) != 1 || o.State.HardState.Missing != (core.EntryID{}) {
		t.Fatalf("recovery finds %d entries, and %+v", len(o.State.Entries), o.State.HardState)
	}

	w.files.Fault = nil
	data, _ = w.files.Read(segment)
	if slices.Max(data[w.log.offset:]) != 0 {
		t.Error("the frame is still in the segment")
	}
}
