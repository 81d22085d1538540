package datadir

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Source is the state with which a new cluster begins.
type Source struct {
	// Last is the last entry that the state covers, and Digest and Time are that entry's.
	Last         core.EntryID
	Digest, Time uint64
	// Tick is the unit of Time, or zero if that is not known.
	Tick time.Duration
	// Sessions says that the snapshot has sessions.
	Sessions bool
	// Data yields the state machine's snapshot. Check, if not nil, verifies what was read.
	Data  io.Reader
	Check func(size, checksum uint64) error
}

// Restore creates the data directory of a new cluster's only member. path must be empty or not exist.
func Restore(path string, cluster core.ClusterID, first core.Member, from *Source) error {
	// path may be a mount point, which cannot be renamed, so the log is built in a subdirectory. The log is moved into
	// place after the identity file is written, because it must never be opened without the fork plan.
	sys, part := system.At(path), filepath.Join(path, restoringName)
	if err := sys.MakeDir(path); err != nil {
		return err
	}
	if err := checkEmpty(path); err != nil {
		return err
	}
	// The lock keeps out another Restore, and from now on admit refuses every other use.
	files, err := sys.OpenLog(filepath.Join(part, logName))
	if err != nil {
		return err
	}
	life := newLife()
	if err = checkEmpty(path); err == nil {
		err = restoreLog(files, life, sys.SegmentBytes(), first, from)
	}
	if err != nil {
		return errors.Join(err, files.Close(), sys.RemoveAll(part)) // it holds at most a part of a backup
	}
	i := Identity{Cluster: cluster, ID: first.ID, LogID: LifeText(life), Tick: from.Tick, Sessions: from.Sessions,
		Fork: &ForkPlan{After: from.Last.Index, Voters: []core.ReplicaID{first.ID}, Restored: true}}
	if err := errors.Join(i.save(path), files.Close()); err != nil {
		return err
	}
	if err := sys.Rename(filepath.Join(part, logName), filepath.Join(path, logName)); err != nil {
		return err
	}
	return errors.Join(sys.RemoveAll(part), sys.SyncDir(path)) // part is empty now
}

// checkEmpty returns an error if the directory holds more than an unfinished restore.
func checkEmpty(path string) error {
	files, err := system.At(path).ReadDir(path)
	for _, f := range files {
		if name := f.Name; name != "lost+found" && (name != restoringName || !isUnfinishedRestore(filepath.Join(path, name))) {
			return fmt.Errorf("server: a new cluster needs an empty directory, and %s has %s in it", path, name)
		}
	}
	return err
}

// isUnfinishedRestore reports whether part holds nothing but what an interrupted Restore leaves.
func isUnfinishedRestore(part string) bool {
	files, err := system.At(part).ReadDir(part)
	return err == nil && (len(files) == 0 ||
		(len(files) == 1 && files[0] == system.Entry{Name: logName, IsDir: true} && !isForeignLog(filepath.Join(part, logName))))
}

// restoreLog replaces the content of files by the log of a single-member cluster.
func restoreLog(files system.LogDir, life wal.Life, segmentBytes int64, first core.Member, from *Source) (err error) {
	left, err := files.Names() // by an interrupted Restore
	for _, name := range left {
		err = errors.Join(err, files.Remove(name))
	}
	if err != nil {
		return err
	}
	members := core.Configuration{Voters: []core.ReplicaID{first.ID}, Members: []core.Member{first}}
	log := wal.New(files, wal.Options{New: true, Life: life, Founding: members, SegmentBytes: segmentBytes})
	if _, err := log.Open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	at := from.Last
	s := core.Snapshot{EntryID: at, Digest: from.Digest, Time: from.Time, Configuration: members}
	if err := log.SaveSnapshot(&s, stream{from.Data}); err != nil {
		return err
	}
	if from.Check != nil {
		if err := from.Check(s.Size, s.Checksum); err != nil {
			return err
		}
	}
	err = log.Append(&replica.Write{Seq: 1, PublishSet: true, Publish: s, Reset: true, ResetTo: s,
		Mark:         core.LogMark{Term: at.Term, Index: at.Index},
		HardStateSet: true, HardState: core.HardState{Term: at.Term, Commit: at.Index}})
	if err != nil {
		return err
	}
	return log.Sync(1)
}

// stream adapts an io.Reader to io.WriterTo.
type stream struct{ io.Reader }

// WriteTo implements io.WriterTo.
func (s stream) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, s.Reader) }
