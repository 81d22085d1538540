package wal

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// The power fails before each operation, and destroys every byte of the state that was written since its last sync. Only one
// file may ever have such bytes. If they are those of an unsynced mark, the vote must survive even without the other file.
func TestEveryTornMark(t *testing.T) {
	for seed := range testsize.Reduce[uint64](2, 16) {
		w := newWorkload()
		w.seed, w.markBytes = seed, 4<<10
		if seed%2 == 1 {
			w.options.Background = atOnce
		}
		var unsynced [len(metaNames)]int // bytes at the beginning of each file
		marks := 0
		w.files.Fault = func(op vfs.Op) vfs.Fault {
			if op.Kind == vfs.OpRead {
				return vfs.FaultNone
			}
			if unsynced[0] > 0 && unsynced[1] > 0 {
				t.Fatalf("workload %d, before %v: a power loss could tear both files", seed, op)
			}
			if unsynced[0] == w.log.block {
				marks++
				wantVoteDespiteTornMark(t, w)
			}

			i := slices.Index(metaNames[:], op.Name)
			if i >= 0 && op.Kind == vfs.OpWrite {
				unsynced[i] = max(unsynced[i], int(op.Offset)+op.Bytes)
			} else if i >= 0 && op.Kind == vfs.OpSync {
				unsynced[i] = 0
			}
			return vfs.FaultNone
		}
		all(t, w.steps()...)
		if marks == 0 {
			t.Errorf("workload %d has written no mark", seed)
		}
	}
}

func wantVoteDespiteTornMark(t *testing.T, w *workload) {
	t.Helper()
	files := w.files.Crash(func(int) int { return 0 })
	data, err := files.Read(metaNames[0])
	must(nil, err)
	copy(data, bytes.Repeat([]byte{0xa5}, w.log.block))
	files.Put(metaNames[0], data)
	must(nil, files.Remove(metaNames[1]))

	o, err := New(files, testOptions).Open()
	if err != nil || !w.allowed()[line(&o.State)] || o.State.HardState.Missing != (core.EntryID{}) {
		t.Fatalf("found %s, missing %v: %v", line(&o.State), o.State.HardState.Missing, err)
	}
}

// After a crash of the process, the destruction of the last write is reported, even if a synced mark was in progress.
func TestLastWriteIsMarked(t *testing.T) {
	for _, every := range []int{0, 1, 3} {
		w, s := markingWorkload(every, 16<<10, func(vfs.Op) vfs.Fault { return vfs.FaultNone })
		w.options.DefersMark = false
		if every < 3 {
			w.options.Lock = new(sync.Mutex)
		}
		all(t, w.begin)
		for i := range 64 {
			at := w.log.offset
			must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
			all(t, w.sync)
			if m := w.log.marks.pending; m != nil && m.offset == w.log.offset {
				continue // the mark has only begun, and the next write overlaps it
			} else if m != nil {
				m.wait()
			}

			files := w.files.Crash(func(int) int { return 0 })
			data, _ := files.Read(segmentName(1))
			clear(data[at:])
			files.Put(segmentName(1), data)
			if o, err := New(files, testOptions).Open(); err != nil || !o.State.HardState.Missing.UpToDate(w.tail.EntryID) {
				t.Fatalf("every %d: without write %d, the entries up to %v are missing: %v", every, i, o.State.HardState.Missing, err)
			}
		}
		if s.tasks == 0 {
			t.Errorf("every %d: no mark was written in the background", every)
		}
	}
}

// The function that waits for one task may wait for all, so no task may call it.
func TestBackgroundOnOneWaitGroup(t *testing.T) {
	for _, lock := range []Locker{nil, new(sync.Mutex)} {
		synctest.Test(t, func(t *testing.T) {
			dir, err := osfs.Open(t.TempDir())
			must(nil, err)
			defer dir.Close()
			var tasks sync.WaitGroup
			w := newWorkload()
			w.options.SegmentBytes, w.options.Lock = 256<<10, lock
			w.options.Background = func(task func()) func() {
				tasks.Go(task)
				return tasks.Wait
			}
			w.log = New(dir, w.options)
			w.log.marks.everyBytes = 32 << 10
			must(w.log.Open())
			for range 70 {
				must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
				all(t, w.sync)
			}
			all(t, w.log.Close)
		})
	}
}

// A mark covers neither a write nor a vote that awaits its sync.
func TestMarkCoversOnlyWhatIsDurable(t *testing.T) {
	w := newWorkload()
	w.options.DefersMark, w.options.SegmentBytes = true, 4*gatherMax
	all(t, w.begin)
	must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
	all(t, w.sync)
	if !w.log.Usage().Unmarked {
		t.Error("a synced write needs no mark")
	}

	must(nil, w.write(replica.Write{Entries: w.entries(1, gatherMax)})) // its frame is written at once
	all(t, w.log.Mark)
	if w.log.Usage().Unmarked {
		t.Error("a write needs a mark before its sync")
	}
	files := w.files.Durable()
	mark, _ := w.files.Read(metaNames[0])
	files.Put(metaNames[0], mark)
	if o, err := New(files, testOptions).Open(); err != nil || len(o.State.Entries) != 1 || len(o.Repairs) > 0 {
		t.Errorf("found %s with the repairs %v: %v", line(&o.State), o.Repairs, err)
	}
}

func TestFailedUnsyncedMark(t *testing.T) {
	for fault, stops := range map[vfs.Fault]bool{vfs.FaultFull: false, vfs.FaultError: true} {
		w := newWorkload()
		all(t, w.begin)
		w.files.Fault = func(op vfs.Op) vfs.Fault {
			if op.Name == metaNames[0] {
				return fault
			}
			return vfs.FaultNone
		}
		must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
		synced := w.sync()
		appended := w.write(replica.Write{Entries: w.entries(1, 10)})
		if (synced != nil) != stops || (appended != nil) != stops {
			t.Errorf("after the fault %v of a mark, Sync returns %v, and Append %v", fault, synced, appended)
		}
	}
}

// To write a part of a block, the operating system must read the rest, so a bad sector there would fail the write.
func TestOverwritesCoverWholeBlocks(t *testing.T) {
	w := newWorkload()
	w.options.BlockBytes, w.options.SegmentBytes = 4<<10, 64<<10
	w.files.Fault = func(op vfs.Op) vfs.Fault {
		_, segment := segmentNumber(op.Name)
		overwrites := op.Kind == vfs.OpWrite && (segment || op.Name == newName || slices.Contains(metaNames[:], op.Name))
		if overwrites && (int(op.Offset)%w.options.BlockBytes != 0 || op.Bytes%w.options.BlockBytes != 0) {
			t.Fatalf("%v covers a part of a block", op)
		}
		return vfs.FaultNone
	}
	all(t, w.steps()...)
}
