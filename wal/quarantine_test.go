package wal

import (
	"bytes"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// withCorruptFrame returns a closed log with a snapshot at entry 1, and three entries. The frame of entry 2 is destroyed.
func withCorruptFrame(t *testing.T) *workload {
	w := newWorkload()
	all(t, w.begin, w.grow(10), w.sync)
	all(t, w.publish(w.tail, 0), w.sync)
	from := w.log.offset
	all(t, w.grow(10), w.sync)
	to := w.log.offset
	all(t, w.grow(10), w.sync, w.log.Close)

	data, _ := w.files.Read(segmentName(1))
	clear(data[from:to])
	w.files.Put(segmentName(1), data)
	return w
}

func (w *workload) hasFile(name string) bool {
	names, _ := w.files.Names()
	return slices.Contains(names, name)
}

// clearMissing writes the hard state of a replica that a leader has repaired.
func (w *workload) clearMissing() error {
	return w.write(replica.Write{HardStateSet: true, HardState: core.HardState{Term: 1}})
}

// The segment may hold the last copy of the entries after the corrupt frame, so it must not be cut before it is copied.
func TestRecoveryFailsIfItCannotQuarantine(t *testing.T) {
	w := withCorruptFrame(t)
	original, _ := w.files.Clone().Read(segmentName(1))
	quarantined := damagedPrefix + segmentName(1)

	w.files.Fault = func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpWrite && op.Name == newName {
			return vfs.FaultError
		}
		return vfs.FaultNone
	}
	err := w.begin()
	if err == nil {
		t.Error("recovery succeeds without a copy of the corrupt segment")
	}

	w.files.Fault = nil
	w.open(t)
	kept, err := w.files.Read(quarantined)
	if err != nil || !bytes.Equal(kept, original) {
		t.Errorf("the next recovery has not kept the corrupt segment; error: %v", err)
	}
}

func TestSyncThatEndsAQuarantineAlsoRemovesReleasedSnapshots(t *testing.T) {
	w := withCorruptFrame(t)
	old := w.open(t).State.Snapshot
	oldName := snapshotName(w.log.image.latest.file)
	all(t, w.grow(10), w.grow(10), w.sync)

	release := func() error { return w.write(replica.Write{Released: []core.Snapshot{old}}) }
	all(t, w.publish(w.tail, 0), release, w.clearMissing, w.sync)
	for _, name := range []string{damagedPrefix + segmentName(1), oldName} {
		if w.hasFile(name) {
			t.Errorf("%s is still there", name)
		}
	}
}

// willingJournal accepts every tail. It keeps none, so it serves only a log that is not opened again.
type willingJournal struct{}

func (willingJournal) Recover(logtail.Life) (uint64, *logtail.Tail, error) { return 1, nil, nil }
func (willingJournal) Store(*logtail.Tail) bool                            { return true }
func (willingJournal) Release(logtail.Life)                                {}
func (willingJournal) ShareBytes() int64                                   { return 1 << 30 }

// Beginning a segment syncs the meta, so the next Sync could do with the journal. It must still remove the quarantined files.
func TestJournalDoesNotProlongAQuarantine(t *testing.T) {
	w := withCorruptFrame(t)
	w.tail = w.writes[0].Entries[0]
	w.writes = nil
	w.log = New(logtail.Dir{Dir: w.files, Journal: willingJournal{}}, w.options)
	must(w.log.Open())
	quarantined := damagedPrefix + segmentName(1)
	if !w.hasFile(quarantined) {
		t.Fatal("recovery has quarantined nothing")
	}

	all(t, w.clearMissing)
	for w.log.meta.lastSegment == 1 {
		all(t, w.grow(1000))
	}
	all(t, w.sync)
	if w.hasFile(quarantined) {
		t.Errorf("%s is still there", quarantined)
	}
}

// destroy clears the bytes of segment 1 between two offsets.
func (w *workload) destroy(from, to int64) {
	data, _ := w.files.Read(segmentName(1))
	clear(data[from:to])
	w.files.Put(segmentName(1), data)
}

// The segment has been cut at the first corruption, so a second copy would lack the entries after that.
func TestSecondCorruptionKeepsTheFirstCopy(t *testing.T) {
	for name, frame := range map[string]int{"in the first frame": 0, "in a later frame": 2} {
		t.Run(name, func(t *testing.T) {
			w := newWorkload()
			all(t, w.begin)
			offsets := []int64{0}
			for range 5 {
				offsets = append(offsets, w.log.offset)
				all(t, w.grow(10), w.sync)
			}
			all(t, w.log.Close)

			w.destroy(offsets[4], offsets[5])
			first, _ := w.files.Clone().Read(segmentName(1))
			w.open(t)
			all(t, w.log.Close)
			w.destroy(offsets[frame], offsets[frame+1])
			w.open(t)

			kept, err := w.files.Read(damagedPrefix + segmentName(1))
			if err != nil || !bytes.Equal(kept, first) {
				t.Errorf("the copy from the first recovery is gone; error: %v", err)
			}
		})
	}
}

// Whichever operation ends a recovery, the next one completes the quarantine.
func TestInterruptedRecoveryKeepsEveryQuarantinedSegment(t *testing.T) {
	w := newWorkload()
	all(t, w.begin, w.grow(10), w.sync)
	from := w.log.offset
	all(t, w.grow(10), w.sync)
	to := w.log.offset
	for w.log.meta.lastSegment < 3 {
		all(t, w.grow(1000), w.sync)
	}
	all(t, w.grow(10), w.sync, w.log.Close)
	w.destroy(from, to)
	corrupt := w.files.Clone()

	for allowed, interrupted := 0, true; interrupted; allowed++ {
		w.files = corrupt.Clone()
		operations := 0
		w.files.Fault = func(vfs.Op) vfs.Fault {
			operations++
			if operations > allowed {
				return vfs.FaultError
			}
			return vfs.FaultNone
		}
		_ = w.begin()
		interrupted = operations > allowed

		w.files.Fault = nil
		w.open(t)
		for n := uint64(1); n <= 3; n++ {
			want, _ := corrupt.Read(segmentName(n))
			kept, err := w.files.Read(damagedPrefix + segmentName(n))
			if err != nil || !bytes.Equal(kept, want) {
				t.Fatalf("after %d operations of the first recovery, segment %d is not kept; error: %v", allowed, n, err)
			}
		}
	}
}
