package trial

import (
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// In a run, a log may report more entries missing than it has lost, and the leader hides that by sending them again.
// These trials know exactly what they have corrupted, and check that the log gives up nothing more.

// tryCopies corrupts one copy of the vote or of the founding members. A start must report where, lose nothing, and
// repair the copy.
func (s *diskCopy) tryCopies(d *Rand) error {
	disk := simdisk.Disk{Files: s.started.files.Clone(), Options: s.options}
	name := []string{"vote-0", "vote-1", "founding"}[d.Index(3)]
	data, _ := disk.Files.Read(name)
	at := d.Index(2) * s.options.BlockBytes
	if name == "founding" {
		at = d.Index(2) * len(data) / 2
	}
	if slices.ContainsFunc(s.found.Repairs, func(r replica.Repair) bool { return r.Kind == replica.RepairFounding }) {
		return nil
	}
	data[at+d.Index(32)] ^= 1
	disk.Files.Put(name, data)
	if name != "founding" && at == 0 && d.OneIn(2) {
		_ = disk.Files.Remove(name) // the file exists
	}
	damaged := newDiskCopy(&disk)
	r := damaged.found.Repairs
	if damaged.err != nil || !preserves(&damaged.found.State, &s.found) ||
		!slices.ContainsFunc(r, func(r replica.Repair) bool { return copied(r) && r.File == name && r.Offset == int64(at) }) {
		return fmt.Errorf("%s is damaged at %d, and a start finds %s%s, error %v; want %s, and that copy repaired",
			name, at, simdisk.StateText(&damaged.found.State), simdisk.RepairsText(r), damaged.err, simdisk.StateText(&s.found.State))
	}
	if again, err := s.startAgain(damaged.started.files, d); err != nil || slices.ContainsFunc(again.Repairs, copied) {
		return fmt.Errorf("a start has repaired %s, and the next one finds%s; error: %v",
			name, simdisk.RepairsText(again.Repairs), err)
	}
	if d.OneIn(4) {
		return errors.Join(damaged.tryInspection(d), damaged.tryStart(d))
	}
	return nil
}

func copied(r replica.Repair) bool { return r.Kind == replica.RepairCopy }

// tryFrame corrupts one block of a frame, which the log must rebuild, or the whole frame. In that case the log must
// report the entries up to the last frame as missing, and quarantine the file.
func (s *diskCopy) tryFrame(d *Rand) error {
	disk := simdisk.Disk{Files: s.started.files.Clone(), Options: s.options}
	frames := simdisk.Frames(disk.Files)
	if s.found.State.HardState.Missing != (core.EntryID{}) || len(frames) < 3 || slices.ContainsFunc(frames, func(f wal.Frame) bool { return f.Damage != "" }) {
		return nil
	}
	f := &frames[d.Index(len(frames)-1)]
	for range 4 { // prefer a large frame, because most have a single block
		if other := &frames[d.Index(len(frames)-1)]; other.Bytes > f.Bytes {
			f = other
		}
	}
	data, _ := disk.Files.Read(f.File)
	frame, block, want := data[f.Offset:][:f.Bytes], s.options.BlockBytes, replica.RepairMissing
	if f.Offset == 0 || d.OneIn(2) {
		frame, want = frame[d.Index(len(frame)/block)*block:][:block], replica.RepairSector
	}
	for i := range frame {
		frame[i] ^= byte(1 + (i+i/block)%255)
	}
	disk.Files.Put(f.File, data)
	damaged := newDiskCopy(&disk)
	st, r := &damaged.found.State, damaged.found.Repairs
	ok := len(r) > 0 && r[0].Kind == want && r[0].File == f.File && r[0].Offset == f.Offset
	if _, err := damaged.started.files.Read("damaged-" + f.File); want == replica.RepairSector {
		ok = ok && preserves(st, &s.found)
	} else { // the remaining frames may name a snapshot that is gone, and then the loss is unknown
		ok = ok && err == nil && (st.HardState.Missing.String() == frames[len(frames)-1].Last ||
			(len(r) > 1 && st.HardState.Missing.Term == core.TermUnknown))
	}
	if !ok {
		return fmt.Errorf(
			"%d of the %d bytes of the frame at %d of %s are damaged, and a start finds %s%s, error %v; want %q of %s",
			len(frame), f.Bytes, f.Offset, f.File, simdisk.StateText(st), simdisk.RepairsText(r), damaged.err, want, simdisk.StateText(&s.found.State))
	}
	return errors.Join(damaged.tryInspection(d), damaged.tryStart(d))
}
