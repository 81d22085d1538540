package datadir

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// The identity names its log, so that a replica refuses another directory's log before any peer hears of it. A peer that
// has not met the replica would record that log's ID, and then refuse the right one.
//
// A new directory records the ID at once. One from an earlier release waits until a peer confirms it, because the first log
// that it sees may be the wrong one; see LearnPeers. A sole voter's commits confirm nothing, because it would commit with
// the log of any other sole voter that has its ID.

// checkLog returns an error if the identity names another log.
func (d *Dir) checkLog(life wal.Life) error {
	i := d.Identity()
	if i.LogID == "" || i.LogID == LifeText(life) {
		return nil
	}
	return refusef("the log in %s belongs to another data directory: its ID is %s, and that of replica %d is %s. Put the "+
		"replica's own log back. To use this one nevertheless, remove \"log_id\" from %s",
		d.name(logName), LifeText(life), i.ID, i.LogID, d.name(identityName))
}

// checkLogFiles calls checkLog before anything writes to the directory. Recovery would cut another replica's log, for example
// because it does not find that replica's snapshots. Only the files with term and vote are read. Every recovery begins with
// that step, so it would fail in the same way.
func (d *Dir) checkLogFiles() error {
	if d.identity.LogID == "" || d.identity.Storage != nil {
		return nil
	}

	var probe logtail.Probe
	_, err := wal.New(logtail.Dir{Dir: d.files, Journal: &probe}, wal.Options{}).Open()
	if !errors.Is(err, logtail.ErrProbed) {
		return RefuseDamaged(err)
	}
	if probe.Life == (logtail.Life{}) { // the log is empty, which recovery refuses with a better message
		return nil
	}
	return d.checkLog(wal.Life(probe.Life))
}

// checkedStorage is a storage that opens only if it is the directory's own.
type checkedStorage struct {
	Storage
	dir *Dir
}

// Open implements replica.Storage.
func (s checkedStorage) Open() (replica.Opened, error) {
	opened, err := s.Storage.Open()
	if err != nil {
		return opened, adviseOnFullDisk(err)
	}

	life, _ := s.Identity()
	if err := s.dir.checkLog(life); err != nil {
		return opened, err
	}
	s.dir.logID = LifeText(life)
	if s.dir.isNew {
		s.dir.identity.LogID = s.dir.logID // the first Update saves it
	}
	return opened, nil
}
