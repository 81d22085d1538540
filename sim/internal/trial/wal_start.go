package trial

import (
	"errors"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A diskCopy is a copy of a disk, together with what a start finds there if no call fails.
type diskCopy struct {
	files   *vfs.Mem // entirely durable
	options wal.Options
	started failingDir // the files after that start, and the calls that it made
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

// startAgain ends the process that owns the files, with or without a power loss, and returns what the next one finds.
func (s *diskCopy) startAgain(files *vfs.Mem, d *Rand) (replica.Opened, error) {
	files.Restart()
	if d.OneIn(2) {
		files = files.Crash(d.Index)
	}
	return wal.New(files, s.options).Open()
}

// tryStart fails one call during a start. The start must report the error. The next start must find what this one would
// have found, and must keep what it then writes.
func (s *diskCopy) tryStart(d *Rand) error {
	for range 3 {
		dir := &failingDir{files: s.files.Clone(), failAt: s.started.drawCall(d)}
		log := wal.New(dir, s.options)
		found, err := log.Open()
		switch {
		case err == nil && ((dir.failed.changes() && !dir.repeatsRemoval(log)) || !simdisk.SameState(&found.State, &s.found.State)):
			return fmt.Errorf("a start cannot %v, and continues with %s%s; without the error it finds %s",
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

// tryUnreadableTail fails all reads of the log from one of the last frames on. A start must find what it would have
// found, or report that as missing.
func (s *diskCopy) tryUnreadableTail(d *Rand) error {
	frames := simdisk.Frames(s.files)
	if len(frames) == 0 || s.found.Boot == 1 || simdisk.ReportsLoss(&s.found) {
		return nil
	}
	f := &frames[len(frames)-1-d.Index(min(len(frames), 4))]
	files := s.files.Clone()
	files.Fault = func(o vfs.Op) vfs.Fault {
		inTail := o.Name > f.File || (o.Name == f.File && o.Offset+int64(o.Bytes) > f.Offset)
		if o.Kind == vfs.OpRead && strings.HasPrefix(o.Name, "log-0") && inTail {
			return vfs.FaultError
		}
		return vfs.FaultNone
	}

	found, err := wal.New(files, s.options).Open()
	st, end := &found.State, simdisk.EndOf(&s.found.State)
	if err != nil || (simdisk.EndOf(st) != end && !spec.UpToDate(st.HardState.Missing, end)) {
		return fmt.Errorf("%s cannot be read from %d on, and a start finds %s%s, error %v; want %s, or that reported as missing",
			f.File, f.Offset, simdisk.StateText(st), simdisk.RepairsText(found.Repairs), err, simdisk.StateText(&s.found.State))
	}
	return nil
}

// keepsEarlierVote is like preserves, but allows the loss of a vote that reached only the first of its two files. Such
// a vote was never sent.
func (s *diskCopy) keepsEarlierVote(found *core.State) bool {
	for _, lost := range [][2]int{{0, 1}, {1, 2}, {0, 2}} { // the file's two blocks may hold different votes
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

// preserves reports whether found has the vote and the log of want. If entries are missing, it is enough that found
// reports at least those. Only the first start may know that the lost frames held no entries.
func preserves(found *core.State, want *replica.Opened) bool {
	f, w := &found.HardState, &want.State.HardState
	if w.Missing == (core.EntryID{}) && (f.Missing.Term != core.TermUnknown || !simdisk.ReportsLoss(want)) {
		return f.Term == w.Term && f.Vote == w.Vote && f.Missing == w.Missing && simdisk.SameLog(found, &want.State)
	}
	return f.Term == w.Term && f.Vote == w.Vote && spec.UpToDate(f.Missing, w.Missing)
}
