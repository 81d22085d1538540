package simdisk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Survivors returns how many of the unsynced log writes and hard states in m must have survived a power loss to leave
// the state found. It reports false if no power loss can leave that state. Log writes and hard states survive
// independently of each other.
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

// AfterPowerLoss returns the state of m after a power loss that the given numbers of unsynced writes survive.
func AfterPowerLoss(m *replica.Memory, keepLogs, keepHard int) (core.State, bool) {
	c := m.Clone()
	c.PowerLoss(keepLogs, keepHard)
	o, err := c.Open()
	return o.State, err == nil
}

// SameState reports whether two starts have found the same state. The log of found may begin earlier.
func SameState(found, want *core.State) bool {
	return found.HardState == want.HardState && SameLog(found, want)
}

// SameLog is like SameState, but compares only the log and the latest snapshot.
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
		if a.EntryID != b.EntryID || a.Kind != b.Kind || a.Time != b.Time || a.Digest != b.Digest ||
			!bytes.Equal(a.Data, b.Data) {
			return false
		}
	}
	return true
}

// LogEnd returns the last entry of the log or, if the log is empty, the entry before its start.
func LogEnd(st *core.State) core.EntryID {
	if n := len(st.Entries); n > 0 {
		return st.Entries[n-1].EntryID
	}
	return st.Base
}

// EndOf returns the last entry that a state covers, in its log or in its snapshot.
func EndOf(st *core.State) core.EntryID {
	if last := LogEnd(st); spec.UpToDate(last, st.Snapshot.EntryID) {
		return last
	}
	return st.Snapshot.EntryID
}

func StateText(s *core.State) string {
	return fmt.Sprintf("term %d, vote %d, commit %d, missing %v, log from %v to %v, snapshot %v of %d voters",
		s.HardState.Term, s.HardState.Vote, s.HardState.Commit, s.HardState.Missing, s.Base, LogEnd(s), s.Snapshot.EntryID, len(s.Snapshot.Configuration.Voters))
}

// RepairsText lists the corruption that a storage has reported.
func RepairsText(list []replica.Repair) string {
	text := ""
	for _, r := range list {
		text += fmt.Sprintf(" (%v)", r)
	}
	return text
}

// Rebuilt reports whether r is a sector rebuilt from parity. The log must write that sector back, or a second bad
// sector next to it would be unrecoverable.
func Rebuilt(r replica.Repair) bool { return r.Kind == replica.RepairSector }

// ReportsLoss reports whether a start has found that durable entries or a snapshot are lost.
func ReportsLoss(o *replica.Opened) bool {
	return slices.ContainsFunc(o.Repairs, func(r replica.Repair) bool {
		return r.Kind >= replica.RepairMissing && r.Kind <= replica.RepairSnapshot
	})
}

// SnapshotBytes reads a whole snapshot. It returns nil for the zero snapshot.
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

// Bytes is a byte slice that implements io.WriterTo.
type Bytes []byte

// WriteTo implements io.WriterTo.
func (h Bytes) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(h)
	return int64(n), err
}

// Frames returns the frames of the log as far as they can be identified, except those in quarantined files.
func Frames(files *vfs.Mem) []wal.Frame { return frames(files.Clone()) }

func frames(dir vfs.Dir) (frames []wal.Frame) {
	_ = wal.ExplainLog(dir, func(f *wal.Frame) error { // on an error, the remaining frames are unknown
		if !strings.HasPrefix(f.File, "damaged-") {
			frames = append(frames, *f)
		}
		return nil
	})
	return frames
}

// KnownDurable reports whether a readable frame of the log proves that an unreadable one had been durable.
func KnownDurable(files *vfs.Mem) bool { return knownDurable(Frames(files)) }

func knownDurable(frames []wal.Frame) bool {
	good, lost := uint64(0), false
	for _, f := range frames {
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
