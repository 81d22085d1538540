package trial

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// specimen is a copy of a disk for trials, and what a start makes of it if nothing fails.
type diskCopy struct {
	files   *vfs.Mem // all durable
	options wal.Options
	started failingDir // the files after that start, and its calls
	found   replica.Opened
	err     error
}

func newDiskCopy(disk *simdisk.Disk) *diskCopy {
	s := &diskCopy{files: disk.Files.Clone().Crash(func(int) int { return 0 }), options: disk.Options}
	s.files.Room = 0
	s.started.files = s.files.Clone()
	s.found, s.err = wal.New(&s.started, s.options).Open()
	return s
}

// startAgain ends the process that has the files, with a power loss or without, and returns what the next one finds.
func (s *diskCopy) startAgain(files *vfs.Mem, d *Rand) (replica.Opened, error) {
	if files.Restart(); d.OneIn(2) {
		files = files.Crash(d.Index)
	}
	return wal.New(files, s.options).Open()
}

// tryStart lets one call of a start fail. The start reports that, and the next one finds what this one would have found, and keeps
// what it writes.
func (s *diskCopy) tryStart(d *Rand) error {
	for range 3 {
		dir := &failingDir{files: s.files.Clone(), failAt: s.started.drawCall(d)}
		found, err := wal.New(dir, s.options).Open()
		switch {
		case err == nil && (dir.failed.changes() || !simdisk.SameState(&found.State, &s.found.State)):
			return fmt.Errorf("a start cannot %v, and goes on with %s%s; without the error it finds %s",
				dir.failed, simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&s.found.State))
		case err != nil && !errors.Is(err, errCall):
			return fmt.Errorf("a start cannot %v, and gives another reason: %w", dir.failed, err)
		case err != nil && dir.files.InUse != 0:
			return fmt.Errorf("a start cannot %v, and leaves %d files open", dir.failed, dir.files.InUse)
		}
		next := &failingDir{files: dir.files.Clone()}
		next.files.Restart()
		if err := s.write(next, *d, 1); err != nil {
			return fmt.Errorf("a start cannot %v, and the next one writes something: %w", dir.failed, err)
		}
		if found, err = s.startAgain(dir.files, d); err != nil {
			return fmt.Errorf("a start cannot %v, and the next one fails too: %w", dir.failed, err)
		}
		if !preserves(&found.State, &s.found) && !s.keepsEarlierVote(&found.State) {
			return fmt.Errorf("a start cannot %v, and the next one finds %s%s; want %s%s",
				dir.failed, simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&s.found.State), simdisk.RepairsText(s.found.Repairs))
		}
	}
	return nil
}

// keepsEarlierVote is keepsPromises without a vote that has reached only the first of its two files: nobody has heard of that.
func (s *diskCopy) keepsEarlierVote(found *core.State) bool {
	for _, lost := range [][2]int{{0, 1}, {1, 2}, {0, 2}} { // its two blocks may have different ones
		disk := simdisk.Disk{Files: s.files.Clone(), Options: s.options}
		data, _ := disk.Files.Read("vote-0")
		clear(data[min(lost[0]*s.options.BlockBytes, len(data)):min(lost[1]*s.options.BlockBytes, len(data))])
		disk.Files.Put("vote-0", data)
		if earlier, err := disk.Start().Open(); err == nil && preserves(found, &earlier) {
			return true
		}
	}
	return false
}

// keepsPromises reports whether found has the vote and the log of want. If entries are missing, it is enough that it knows of all. That
// the frames which are gone held no entry may be known to the first start only.
func preserves(found *core.State, want *replica.Opened) bool {
	f, w := &found.HardState, &want.State.HardState
	if w.Missing == (core.EntryID{}) && (f.Missing.Term != core.TermUnknown || !simdisk.ReportsLoss(want)) {
		return f.Term == w.Term && f.Vote == w.Vote && f.Missing == w.Missing && simdisk.SameLog(found, &want.State)
	}
	return f.Term == w.Term && f.Vote == w.Vote && f.Missing.UpToDate(w.Missing)
}
