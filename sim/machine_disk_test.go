package sim_test

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// diskBug is a mistake in a journal.
type diskBug int

const (
	noBug diskBug = iota
	neverSyncs
	commitsOldState // it stores the index with the state of the previous batch
)

// journal is a counter that appends a record to its file at each Commit. A record has a sector to itself.
type journal struct {
	counter
	index, term, stored uint64
	file                vfs.File
	end                 int64
	bug                 diskBug
}

type journalRecord struct {
	Index, Term, Sum, Check uint64
	Padding                 [vfs.SectorBytes - 32]byte
}

func (r journalRecord) checked() journalRecord {
	r.Check = digest.Finish(digest.Word(digest.Word(digest.Word(1, r.Index), r.Term), r.Sum))
	return r
}

func (j *journal) Applied() (index, term uint64, ok bool) { return j.index, j.term, true }

func (j *journal) Commit(index, term uint64) error {
	r := journalRecord{Index: index, Term: term, Sum: j.sum}
	if j.bug == commitsOldState {
		r.Sum = j.stored
	}
	j.index, j.term, j.stored = index, term, j.sum
	j.end += vfs.SectorBytes
	return binary.Write(io.NewOffsetWriter(j.file, j.end-vfs.SectorBytes), binary.BigEndian, r.checked())
}

func (j *journal) Sync() error {
	if j.bug == neverSyncs {
		return nil
	}
	return j.file.Sync()
}

type journalDisk struct {
	files *vfs.Mem
	bug   diskBug
}

func (d *journalDisk) PowerLoss(choose func(int) int) { d.files = d.files.Crash(choose) }

func (d *journalDisk) Start() (replica.Persistent, error) {
	d.files.Restart()
	f, err := d.files.Create("journal")
	if errors.Is(err, fs.ErrExist) {
		f, err = d.files.Open("journal")
	}
	if err != nil {
		return nil, err
	}
	j := &journal{file: f, bug: d.bug}
	for ; ; j.end += vfs.SectorBytes {
		var r journalRecord
		if binary.Read(io.NewSectionReader(f, j.end, vfs.SectorBytes), binary.BigEndian, &r) != nil || r != r.checked() {
			return j, errors.Join(f.Truncate(j.end), j.Sync(), d.files.Sync())
		}
		j.index, j.term, j.sum, j.stored = r.Index, r.Term, r.Sum, r.Sum
	}
}

// journalWorkload runs journals on their own disks.
type journalWorkload struct {
	counterWorkload
	bug diskBug
}

func (w journalWorkload) NewDisk() workload.Disk { return &journalDisk{vfs.NewMem(), w.bug} }

func newJournal() replica.StateMachine {
	j, _ := (&journalDisk{files: vfs.NewMem()}).Start() // an empty disk has no faults
	return j
}

func TestMistakesOnTheStateMachinesDiskAreFound(t *testing.T) {
	for bug, want := range map[diskBug]string{neverSyncs: sim.PropertyDurableState.Name, commitsOldState: "Same State"} {
		for seed := uint64(1); ; seed++ {
			r := sim.Run(&sim.Options{Seed: seed, Focus: "snapshots", Workload: func() sim.Workload {
				return journalWorkload{counterWorkload{newJournal}, bug}
			}})
			if r.Verdict == sim.Passed && seed < 50 {
				continue
			}
			if r.Failure == nil || r.Failure.Property != want {
				t.Errorf("bug %d, seed %d: %+v, want a violation of %s", bug, seed, r.Failure, want)
			}
			break
		}
	}
}
