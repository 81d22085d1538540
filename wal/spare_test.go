package wal

import (
	"slices"
	"testing"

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
		if d.fills++; d.full {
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
		for w.log.next.segment < 4 || w.log.spare == nil {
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
	for w.log.spare == nil {
		must(nil, w.write(replica.Write{Entries: w.entries(1, 100)}))
		must(nil, w.sync())
	}
	must(nil, w.write(replica.Write{Entries: w.entries(1, 3*int(w.options.SegmentBytes))}))
	if size, err := w.log.segment.Size(); err != nil || size != w.log.size {
		t.Errorf("the segment has %d bytes instead of %d, error %v", size, w.log.size, err)
	}
}
