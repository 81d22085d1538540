package wal

import (
	"iter"
	"slices"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// interleaver runs the task of a mark one file operation at a time, between those of the log's owner.
type interleaver struct {
	every, ops int // the task advances before every so many operations of the owner; zero: only when it is awaited
	resume     func() (struct{}, bool)
	pause      func(struct{}) bool // set while the task runs
	tasks      int
	awaited    int // operations that the owner has waited for
}

// markingWorkload returns a workload whose marks are interleaved. It calls before ahead of each write or sync. It writes
// unsynced marks only if it calls Mark.
func markingWorkload(every int, markBytes int64, before func(vfs.Op) vfs.Fault) (*workload, *interleaver) {
	w, s := newWorkload(), &interleaver{every: every}
	w.options.SegmentBytes, w.markBytes = 256<<10, markBytes
	w.options.Background, w.options.DefersMark = s.start, true
	w.files.Fault = func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpRead {
			return vfs.FaultNone
		}
		s.schedule()
		return before(op)
	}
	return w, s
}

func (s *interleaver) start(task func()) (wait func()) {
	s.tasks++
	var pause func(struct{}) bool
	next, _ := iter.Pull(func(yield func(struct{}) bool) {
		pause, s.pause = yield, yield
		task()
	})
	s.resume = func() (struct{}, bool) {
		s.pause = pause
		defer func() { s.pause = nil }()
		return next()
	}
	s.resume() // up to its first operation

	resume := s.resume
	return func() {
		for _, more := resume(); more; _, more = resume() {
			s.awaited++
		}
	}
}

func (s *interleaver) schedule() {
	if s.pause != nil {
		s.pause(struct{}{})
		return
	}
	s.ops++
	if s.resume != nil && s.every > 0 && s.ops%s.every == 0 {
		s.resume()
	}
}

// The power fails before each operation of the owner and of the background task, with many outcomes. Recovery must find
// what was synced and report nothing missing. If the log's tail is destroyed too, from markBytes before the last
// acknowledged write on, either meta file alone must reveal that.
func TestEveryCrashPointOfAMark(t *testing.T) {
	t.Run("alone", func(t *testing.T) { everyCrashPointOfAMark(t, false) })
	t.Run("among unsynced marks", func(t *testing.T) { everyCrashPointOfAMark(t, true) })
}

func everyCrashPointOfAMark(t *testing.T, unsynced bool) {
	const markBytes = 16 << 10
	for _, every := range testsize.Scale([]int{1}, []int{0, 1, 3}, []int{0, 1, 2, 3, 5, 7}) {
		var w *workload
		var acknowledged []int64 // the ends of the frames
		points := uint64(0)
		w, s := markingWorkload(every, markBytes, func(op vfs.Op) vfs.Fault {
			if len(acknowledged) == 0 || (w.log.marks.pending == nil && !slices.Contains(metaNames[:], op.Name)) {
				return vfs.FaultNone
			}
			now, allowed := w.files.Clone(), w.allowed()
			now.Fault = nil
			for range testsize.Pick(4, 30) {
				files := now.Crash(func(n int) int {
					points++
					return int(digest.Finish(digest.Word(0, points)) % uint64(n))
				})
				o, err := New(files.Clone(), testOptions).Open()
				if err != nil || !allowed[line(&o.State)] || o.State.HardState.Missing != (core.EntryID{}) {
					t.Errorf("every %d, before %v: found %s, missing %v: %v", every, op, line(&o.State), o.State.HardState.Missing, err)
				}
				wantLossDetected(t, files, acknowledged, markBytes)
			}
			return vfs.FaultNone
		})

		if unsynced {
			w.options.Lock = new(sync.Mutex)
		}
		all(t, w.begin)
		for i := 0; i < 64 && !t.Failed(); i++ {
			x := replica.Write{Entries: w.entries(1, 10)}
			if i == 30 { // during the second mark
				x.HardStateSet, x.HardState = true, core.HardState{Term: 1, Vote: 2}
			} else if i == 46 { // beyond the bound while the third is pending
				x.Entries = append(x.Entries, w.entries(1, markBytes)...)
			}
			must(nil, w.write(x))
			all(t, w.sync)
			acknowledged = append(acknowledged, w.log.offset)
			if unsynced {
				all(t, w.log.Mark)
			}
			wantVoteInBothFiles(t, w)
		}
		all(t, w.log.Close)
		if s.tasks < 4 {
			t.Errorf("every %d: only %d marks were written in the background", every, s.tasks)
		}
	}
}

// wantVoteInBothFiles fails if a late mark has overwritten a vote.
func wantVoteInBothFiles(t *testing.T, w *workload) {
	t.Helper()
	for _, name := range metaNames {
		data, _ := w.files.Read(name)
		if s, _ := latestMeta(data, meta{}); s.hardStateSeq != w.log.meta.hardStateSeq {
			t.Errorf("%s has hardStateSeq %d, want %d", name, s.hardStateSeq, w.log.meta.hardStateSeq)
		}
	}
}

// wantLossDetected destroys the log from the last frame boundary that is more than markBytes before its acknowledged end.
func wantLossDetected(t *testing.T, files *vfs.Mem, acknowledged []int64, markBytes int64) {
	t.Helper()
	n, _ := slices.BinarySearch(acknowledged, acknowledged[len(acknowledged)-1]-markBytes)
	if n == 0 {
		return
	}
	data, _ := files.Read(segmentName(1))
	clear(data[acknowledged[n-1]:])
	files.Put(segmentName(1), data)

	for _, lost := range metaNames {
		damaged := files.Clone()
		must(nil, damaged.Remove(lost))
		if o, err := New(damaged, testOptions).Open(); err == nil && o.State.HardState.Missing == (core.EntryID{}) {
			t.Errorf("without %s, the loss of the bytes %d to %d is not detected", lost, acknowledged[n-1], acknowledged[len(acknowledged)-1])
		}
	}
}

func TestSmallWritesDoNotWaitForMarks(t *testing.T) {
	var s *interleaver
	stateOps := 0 // of the owner
	w, s := markingWorkload(2, 48<<10, func(op vfs.Op) vfs.Fault {
		if s.pause == nil && slices.Contains(metaNames[:], op.Name) {
			stateOps++
		}
		return vfs.FaultNone
	})
	all(t, w.begin)
	stateOps = 0
	for range 100 {
		must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
		all(t, w.sync)
	}
	if s.tasks != 2 || s.awaited > 0 || stateOps > 0 {
		t.Errorf("with %d marks, the writes have waited for %d operations, and made %d themselves", s.tasks, s.awaited, stateOps)
	}
	all(t, w.log.Close)
}

func TestFailedMarkFailsTheLog(t *testing.T) {
	for failing := range 4 {
		stateOps, armed := 0, false
		w, _ := markingWorkload(1, 16<<10, func(op vfs.Op) vfs.Fault {
			if !armed || !slices.Contains(metaNames[:], op.Name) {
				return vfs.FaultNone
			}
			stateOps++
			if stateOps > failing {
				return vfs.FaultError
			}
			return vfs.FaultNone
		})
		all(t, w.begin)
		armed = true

		var err error
		for i := 0; i < 17 && err == nil; i++ {
			must(nil, w.write(replica.Write{Entries: w.entries(1, 10)}))
			err = w.sync()
		}
		if err == nil || w.log.Close() == nil || stateOps != failing+1 {
			t.Errorf("operation %d of a mark fails; the log's error is %v, after %d operations on the state", failing, err, stateOps)
		}
	}
}
