package simdisk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// survivors returns which of the writes in m must have survived a power loss that has left this state, and whether there
// is an answer. Log writes and hard states survive independently of each other.
func Survivors(m *replica.Memory, found *core.State) (keepLogs, keepHard int, ok bool) {
	keepLogs, keepHard = m.Unsynced()
	for ; keepHard >= 0; keepHard-- {
		if st, ok := AfterPowerLoss(m, 0, keepHard); ok && st.HardState == found.HardState {
			break
		}
	}
	for ; keepLogs >= 0; keepLogs-- {
		if st, ok := AfterPowerLoss(m, keepLogs, 0); ok && SameLog(found, &st) {
			break
		}
	}
	return keepLogs, keepHard, keepLogs >= 0 && keepHard >= 0
}

// after returns what m holds if power is lost and these writes survive.
func AfterPowerLoss(m *replica.Memory, keepLogs, keepHard int) (core.State, bool) {
	c := m.Clone()
	c.PowerLoss(keepLogs, keepHard)
	o, err := c.Open()
	return o.State, err == nil
}

// sameState reports whether two starts have found the same state. The log of found may go
// further back.
func SameState(found, want *core.State) bool {
	return found.HardState == want.HardState && SameLog(found, want)
}

// sameLog reports the same of the log and the latest snapshot.
func SameLog(found, want *core.State) bool {
	s, o := &found.Snapshot, &want.Snapshot
	if !s.Same(o) || s.Digest != o.Digest || s.Time != o.Time ||
		!slices.Equal(s.Configuration.Voters, o.Configuration.Voters) ||
		!slices.Equal(s.Configuration.Outgoing, o.Configuration.Outgoing) ||
		!slices.Equal(s.Configuration.Learners, o.Configuration.Learners) {
		return false
	}
	early := len(found.Entries) - len(want.Entries)
	if early < 0 || found.Base.Index+core.Index(early) != want.Base.Index {
		return false
	}
	base, digest := found.Base, found.BaseDigest
	if early > 0 {
		e := &found.Entries[early-1]
		base, digest = e.EntryID, e.Digest
	}
	if base != want.Base || digest != want.BaseDigest {
		return false
	}
	for i := range want.Entries {
		a, b := &found.Entries[early+i], &want.Entries[i]
		if a.EntryID != b.EntryID || a.Kind != b.Kind || a.Time != b.Time || a.Digest != b.Digest || !bytes.Equal(a.Data, b.Data) {
			return false
		}
	}
	return true
}

// logEnd returns the last entry of a log, or the one before it if it is empty.
func LogEnd(st *core.State) core.EntryID {
	if n := len(st.Entries); n > 0 {
		return st.Entries[n-1].EntryID
	}
	return st.Base
}

// endOf returns the last entry that a state holds, in its log or in its snapshot.
func EndOf(st *core.State) core.EntryID {
	if last := LogEnd(st); last.UpToDate(st.Snapshot.EntryID) {
		return last
	}
	return st.Snapshot.EntryID
}

func StateText(s *core.State) string {
	return fmt.Sprintf("term %d, vote %d, commit %d, missing %v, log from %v to %v, snapshot %v of %d voters",
		s.HardState.Term, s.HardState.Vote, s.HardState.Commit, s.HardState.Missing, s.Base, LogEnd(s), s.Snapshot.EntryID, len(s.Snapshot.Configuration.Voters))
}

// repairsText lists what a storage says that it has found damaged.
func RepairsText(list []replica.Repair) string {
	text := ""
	for _, r := range list {
		text += fmt.Sprintf(" (%v)", r)
	}
	return text
}

// rebuilt reports whether a sector could be put together from the others. That has to be written, or a second one next to it is one too many.
func Rebuilt(r replica.Repair) bool { return r.Kind == replica.RepairSector }

// tellsOfLoss reports whether a start says that something durable is gone.
func ReportsLoss(o *replica.Opened) bool {
	return slices.ContainsFunc(o.Repairs, func(r replica.Repair) bool { return r.Kind >= replica.RepairMissing })
}

// snapshotBytes returns the stream of a snapshot; nil if s is none.
func SnapshotBytes(from replica.Storage, s *core.Snapshot) ([]byte, error) {
	if s.IsZero() {
		return nil, nil
	}
	r, err := from.OpenSnapshot(s)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

// heard is a stream that has been heard.
type Bytes []byte

// WriteTo implements io.WriterTo.
func (h Bytes) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(h)
	return int64(n), err
}

// framesOf returns the frames of the log, as far as they can be told, without those that were put aside after an earlier fault.
func Frames(files *vfs.Mem) (frames []wal.Frame) {
	_ = wal.ExplainLog(files.Clone(), func(f *wal.Frame) error { // an error means that the rest cannot be told
		if !strings.HasPrefix(f.File, "damaged-") {
			frames = append(frames, *f)
		}
		return nil
	})
	return frames
}

// knownDurable reports whether a frame of the log that can be read says that one was durable which cannot.
func KnownDurable(files *vfs.Mem) bool {
	good, lost := uint64(0), false
	for _, f := range Frames(files) {
		switch {
		case f.Damage == wal.DamageLost:
			lost = true
		case !lost:
			good = f.Number
		case f.Durable > good:
			return true
		}
	}
	return false
}
