package wal

import (
	"errors"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Verdict describes what recovery would find in a data directory and what it would do.
type Verdict struct {
	Start  Start          `json:"start"`          // the outcome of a start
	Next   string         `json:"next,omitempty"` // advice for the operator if recovery would fail
	Term   core.Term      `json:"term"`           // the stored term
	Vote   core.ReplicaID `json:"vote"`           // zero: none in this term
	Commit core.Index     `json:"commit"`         // a lower bound on the commit index
	Boot   core.Boot      `json:"boot"`           // of the last start

	Segments   uint64     `json:"segments"`    // the number of the log's files
	LogBytes   int64      `json:"log_bytes"`   // their total size
	FirstIndex core.Index `json:"first_index"` // of the entries in the log; zero: there are none
	LastIndex  core.Index `json:"last_index"`  // zero if the log has no entries
	// Dropped is the number of entries that recovery would drop because the latest snapshot supersedes them.
	Dropped  int           `json:"dropped_entries,omitempty"`
	Snapshot *SnapshotFile `json:"snapshot,omitempty"` // the latest

	// Missing is the last acknowledged entry, if any entry up to it is unreadable. It is UnknownEntry if its ID is lost
	// too.
	Missing string   `json:"missing,omitempty"`
	Kept    []string `json:"kept,omitempty"`   // corrupt files that an earlier recovery quarantined
	Damage  []Damage `json:"damage,omitempty"` // one finding for each corruption

	// Unclaimed lists the intact snapshots that cannot have come from this log: they belong to another directory, or lie
	// beyond the end of a log that was closed cleanly. Recovery renames them to unclaimed-snapshot-N.
	Unclaimed []string `json:"unclaimed,omitempty"`
	// Unpublished lists the other intact snapshots that are newer than the latest one. Recovery removes them.
	Unpublished []string `json:"unpublished,omitempty"`
}

// Start is the predicted outcome of starting a replica.
type Start string

const (
	StartFine    Start = "fine"    // the directory is intact
	StartMends   Start = "mends"   // there is corruption, and recovery handles it
	StartRefuses Start = "refuses" // starting would be unsafe
)

// UnknownEntry is the value of Verdict.Missing if the ID of the last missing entry is unknown.
const UnknownEntry = "unknown"

// Damage describes one corruption and how recovery handles it.
type Damage struct {
	File   string `json:"file"`   // its name in the directory
	Offset int64  `json:"offset"` // in bytes
	What   string `json:"what"`   // what is wrong
	Remedy string `json:"remedy"` // what recovery does about it
}

// The values of Damage.Remedy.
const (
	remedyCopy     = "recovery rewrites it from another copy"
	remedySector   = "recovery rebuilds it from the rest of the frame"
	remedyTorn     = "recovery discards it as a torn write"
	remedySnapshot = "recovery removes it: the log refers to another snapshot"
	remedyMissing  = "the replica gets the missing entries from a leader"
	remedyFounding = "the replica starts without them and learns the members from a leader"
	remedyAside    = "recovery sets it aside"
	remedyNone     = "the replica refuses to start"

	nextNew = "if this replica is new, start it as a new one; if it has run before, " + nextReplace
)

// verifyLoadBytes is the Options.LoadBytes of Verify, which needs no entries. Recovery checks the digests of these.
const verifyLoadBytes = 4 << 20

// Verify runs recovery on an in-memory overlay of dir, without modifying dir, and reports the outcome. Corruption is
// reported in the Verdict; an error means that the files could not be accessed. It does not hold the log in memory.
func Verify(dir vfs.Dir) (*Verdict, error) {
	over, err := vfs.NewOverlay(dir)
	if err != nil {
		return nil, err
	}
	v := &Verdict{Start: StartFine}
	s, err := v.meta(over)
	if err != nil {
		return v, v.refuse(err)
	}
	if err := v.files(over, &s); err != nil {
		return nil, err
	}
	l := New(over, Options{LoadBytes: verifyLoadBytes})
	run := recovery{log: l}
	o, err := run.open()
	if err != nil {
		return v, v.refuse(err)
	}
	defer l.Close()
	return v, v.found(&run, &o)
}

// meta reads the meta files and copies their fields to v.
func (v *Verdict) meta(dir vfs.Dir) (meta, error) {
	s, err := readLatestMeta(dir)
	if err != nil || s.number <= 1 { // no replica has started here
		return s, err
	}
	v.Term, v.Vote, v.Commit, v.Boot, v.Segments = s.hard.Term, s.hard.Vote, s.hard.Commit, s.boot, s.lastSegment-s.firstSegment+1
	return s, nil
}

// readLatestMeta returns the current copy of the meta. Its number is zero if there is none.
func readLatestMeta(dir vfs.Dir) (latest meta, err error) {
	for _, name := range metaNames {
		data, err := readAll(dir, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return meta{}, err
		}
		latest, _ = latestMeta(data, latest)
	}
	return latest, nil
}

// files adds up the size of the log and lists the quarantined files.
func (v *Verdict) files(dir vfs.Dir, s *meta) error {
	names, err := dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if isQuarantined(name) {
			v.Kept = append(v.Kept, name)
		}
		if n, ok := segmentNumber(name); ok && n >= s.firstSegment && n <= s.lastSegment {
			size, err := sizeOf(dir, name)
			if err != nil {
				return err
			}
			v.LogBytes += size
		}
	}
	return nil
}

func sizeOf(dir vfs.Dir, name string) (int64, error) {
	f, err := dir.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

func (v *Verdict) damage(file string, offset int64, what, remedy string) {
	v.Damage = append(v.Damage, Damage{file, offset, what, remedy})
	if v.Start == StartFine {
		v.Start = StartMends
	}
}

// refuse records why recovery would fail. It returns err if the error is not about the files' contents.
func (v *Verdict) refuse(err error) error {
	v.Start, v.Next = StartRefuses, nextReplace
	var d *DamageError
	switch {
	case errors.As(err, &d):
		v.Next = d.Next
		v.damage(d.File, d.Offset, d.What, remedyNone)
	case errors.Is(err, logtail.ErrJournaled):
		v.Next = "the latest entries may be only in the journal of this group's host; " + logtail.Advice
	case errors.Is(err, ErrEmpty):
		v.Next = nextNew
	case errors.Is(err, replica.ErrCorrupt), errors.Is(err, replica.ErrGap):
		v.damage("log", 0, err.Error(), remedyNone)
	default:
		return err
	}
	return nil
}

// found records the result of a successful recovery.
func (v *Verdict) found(run *recovery, o *replica.Opened) error {
	l := run.log
	for _, r := range o.Repairs {
		what, remedy := r.What, remedyMissing
		switch _, snapshot := snapshotNumber(r.File); {
		case r.Kind == replica.RepairCopy:
			remedy = remedyCopy
		case r.Kind == replica.RepairFounding:
			remedy = remedyFounding
		case r.Kind == replica.RepairSector:
			what, remedy = "a block is damaged", remedySector
		case r.Kind == replica.RepairTorn && snapshot:
			remedy = remedySnapshot
		case r.Kind == replica.RepairTorn:
			remedy = remedyTorn
		}
		v.damage(r.File, r.Offset, what, remedy)
	}
	v.Unclaimed = run.unclaimed
	v.Unpublished = run.unpublished
	for _, name := range run.unclaimed {
		v.damage(name, 0, "the snapshot does not belong to this log", remedyAside)
	}

	s := &o.State
	v.Commit, v.Dropped = max(s.HardState.Commit, s.Snapshot.Index), o.DroppedEntries
	if m := s.HardState.Missing; m != (core.EntryID{}) {
		v.Start, v.Missing = StartMends, m.String()
		if m.Term == core.TermUnknown {
			v.Missing = UnknownEntry
		}
	}
	if n := len(s.Entries); n > 0 {
		v.FirstIndex, v.LastIndex = s.Entries[0].Index, s.Entries[n-1].Index
	}
	if o.Dropped == replica.DropNone && s.Base.Index > l.image.base.Index && l.image.trail.count > 0 { // some were not loaded
		v.FirstIndex = l.image.base.Index + 1
		v.LastIndex = l.image.last().Index
	}
	if n := l.shared.snapshots[0].file; n != 0 {
		f, err := explainSnapshot(l, n)
		v.Snapshot = &f
		return err
	}
	return nil
}
