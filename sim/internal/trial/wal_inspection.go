package trial

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// An inspection is what waldump reports about a directory. An operator uses it to decide whether to start a replica or
// replace it.
type inspection struct {
	verdict   *wal.Verdict
	frames    []wal.Frame
	snapshots []wal.SnapshotFile
}

func (in *inspection) read(dir vfs.Dir) (err error) {
	in.verdict, err = wal.Verify(dir)
	if err != nil {
		return err
	}
	return errors.Join(wal.ExplainLog(dir, func(f *wal.Frame) error {
		in.frames = append(in.frames, *f)
		return nil
	}), wal.ExplainSnapshots(dir, func(f *wal.SnapshotFile) error {
		in.snapshots = append(in.snapshots, *f)
		return nil
	}))
}

// tryInspection compares an inspection with what a start finds. It then fails one call, which the inspection must
// report unless the result is the same.
func (s *diskCopy) tryInspection(d *Rand) error {
	var in, again inspection
	whole := &failingDir{files: s.files.Clone()}
	if err := in.read(whole); err != nil {
		return err
	}
	if whole.files.InUse != 0 || slices.ContainsFunc(whole.calls, func(c fileCall) bool { return c.changes() }) {
		return fmt.Errorf("an inspection changes files, or leaves %d open: %v", whole.files.InUse, whole.calls)
	}
	v := in.verdict
	if refuses := s.err != nil || s.found.Boot == 1; refuses || v.Start == wal.StartRefuses {
		if !refuses || v.Start != wal.StartRefuses || v.Next == "" || (s.err != nil) != (len(v.Damage) > 0) {
			return fmt.Errorf("the verdict is %+v, but a start has boot %d and the error %v", *v, s.found.Boot, s.err)
		}
		return nil
	}
	if err := errors.Join(s.checkVerdict(&in), s.checkFrames(&in)); err != nil {
		return err
	}
	if v.Start == wal.StartFine && v.LastIndex > 0 && d.OneIn(4) {
		files := s.files.Clone()
		if err := errors.Join(files.Remove("vote-0"), files.Remove("vote-1"), again.read(files)); err != nil ||
			again.verdict.Start != wal.StartRefuses ||
			len(again.verdict.Damage) == 0 || len(again.frames) < len(in.frames) ||
			!slices.Equal(again.snapshots, in.snapshots) {
			return fmt.Errorf(
				"without term and vote the verdict is %+v, with %d of %d frames and the snapshots %+v; error: %v",
				again.verdict, len(again.frames), len(in.frames), again.snapshots, err)
		}
		return nil
	}
	dir := &failingDir{files: s.files.Clone(), failAt: whole.drawCall(d)}
	if err := again.read(dir); err == nil && (again.verdict == nil || again.verdict.Missing != v.Missing ||
		again.verdict.LastIndex != v.LastIndex || again.verdict.LogBytes != v.LogBytes ||
		len(again.frames) != len(in.frames) || !slices.EqualFunc(again.snapshots, in.snapshots, saysAsMuch)) {
		return fmt.Errorf("an inspection cannot %v, and reports no error but %+v with %d frames; want %+v with %d",
			dir.failed, again.verdict, len(again.frames), v, len(in.frames))
	}
	return nil
}

// saysAsMuch reports whether got equals want, apart from an additional error for a file that is unreadable anyway.
func saysAsMuch(got, want wal.SnapshotFile) bool {
	if want.Unreadable != "" && strings.HasPrefix(got.Unreadable, want.Unreadable) {
		got.Unreadable = want.Unreadable
	}
	return got == want
}

func (s *diskCopy) checkVerdict(in *inspection) error {
	v, st := in.verdict, &s.found.State
	h, start, missing, first, last := &st.HardState, wal.StartFine, "", core.Index(0), core.Index(0)
	switch {
	case h.Missing.Term == core.TermUnknown:
		missing = wal.UnknownEntry
	case h.Missing != core.EntryID{}:
		missing = h.Missing.String()
	}
	if missing != "" || len(s.found.Repairs) > 0 {
		start = wal.StartMends
	}
	if len(st.Entries) > 0 {
		first, last = st.Entries[0].Index, simdisk.LogEnd(st).Index
	}
	if v.Start != start || v.Term != h.Term || v.Vote != h.Vote || v.Commit != max(h.Commit, st.Snapshot.Index) ||
		v.Boot+1 != s.found.Boot ||
		v.Missing != missing || v.FirstIndex != first || v.LastIndex != last || v.Dropped != s.found.DroppedEntries ||
		len(v.Damage) != len(s.found.Repairs) || (v.Snapshot == nil) != st.Snapshot.IsZero() {
		return fmt.Errorf("the verdict is %+v, but start %d finds %s%s",
			*v, s.found.Boot, simdisk.StateText(st), simdisk.RepairsText(s.found.Repairs))
	}
	if f := v.Snapshot; f != nil {
		data, _ := s.files.Read(f.File)
		if f.Entry != st.Snapshot.EntryID.String() || f.StateBytes != st.Snapshot.Size || f.Bytes != int64(len(data)) ||
			f.Unreadable != "" ||
			f.Voters != len(st.Snapshot.Configuration.Voters) || !slices.Contains(in.snapshots, *f) {
			return fmt.Errorf("the latest snapshot is said to be %+v, of %+v, but a start finds %+v",
				*f, in.snapshots, st.Snapshot)
		}
	}
	return nil
}

// checkFrames checks that the frames of an intact log are consecutive, and that replaying the changes that they
// describe yields the log's last index.
func (s *diskCopy) checkFrames(in *inspection) error {
	v := in.verdict
	if v.Start != wal.StartFine || len(v.Kept) > 0 {
		return nil
	}
	var before wal.Frame
	segments, size, end := uint64(0), int64(0), core.Index(0)
	for _, f := range in.frames {
		if f.File != before.File {
			if segments == v.Segments {
				break // a segment that was being created
			}
			data, _ := s.files.Read(f.File)
			segments, size, before.Offset, before.Bytes = segments+1, size+int64(len(data)), 0, 0
		}
		if f.Damage == wal.DamageLost && f.Number == 0 && segments == v.Segments {
			break // a torn write
		}
		ok := f.Damage == "" && f.Offset == before.Offset+before.Bytes &&
			(before.Number == 0 || f.Number == before.Number+1) && f.Durable < f.Number
		for _, change := range f.Changes {
			ok = ok && follow(&f, change, &end)
		}
		if !ok {
			return fmt.Errorf("the log has no damage and ends at %d, but %+v is said to follow %+v", end, f, before)
		}
		before = f
	}
	if segments != v.Segments || size != v.LogBytes || (v.LastIndex != 0 && end != v.LastIndex) {
		return fmt.Errorf("the frames are in %d segments of %d bytes and end at entry %d, but the verdict is %+v",
			segments, size, end, *v)
	}
	return nil
}

// follow applies one change described in f to the last index of a log, and reports whether the change is possible.
func follow(f *wal.Frame, change string, end *core.Index) bool {
	var n []core.Index // the numbers in the description; for an entry, its index
	words := strings.Fields(change)
	for i, word := range words {
		number, digits := core.Index(0), 0
		for ; digits < len(word) && word[digits] >= '0' && word[digits] <= '9'; digits++ {
			number = 10*number + core.Index(word[digits]-'0')
		}
		if digits > 0 {
			n, words[i] = append(n, number), "N"
		}
	}
	before := *end
	switch form := strings.Join(words, " "); {
	case form == "entry N", form == "configuration N":
		*end = n[0]
		return n[0] == before+1 && f.Concerns(n[0], n[0])
	case form == "N entries from N to N":
		*end = n[2]
		return n[1] == before+1 && n[2] == before+n[0] && f.Concerns(n[1], n[1]) && f.Concerns(n[2], n[2])
	case form == "truncated from N on":
		*end = n[0] - 1
		return f.Concerns(n[0], n[0])
	case form == "the log begins again after N", strings.HasPrefix(form, "the segment begins after N"):
		*end = n[0]
		return true
	case form == "the segment ends":
		return !f.Concerns(0, before)
	default:
		return form == "compacted up to N" || form == "no snapshot" || strings.HasPrefix(form, "snapshot N in")
	}
}
