package datadir

import "github.com/seaworthy-raft/seaworthy/replica"

// journaledLog returns the write-ahead log, unopened. It uses the journal of the options, if there is one.
func (d *Dir) journaledLog(o *StorageOptions) (Storage, error) {
	j := o.Journal
	switch {
	case j == nil && !d.identity.Journal:
		return d.newLog(o), nil
	case j == nil: // the process may have ended between closing the log and updating the identity
		return &journaled{Storage: d.newLog(o), dir: d}, nil
	case d.isNew:
		d.identity.Journal = true // the first Update saves it
	default:
		if err := d.Update(func(i *Identity) { i.Journal = true }); err != nil {
			return nil, err
		}
	}
	return &journaled{Storage: j.NewLog(o.Files, d.logOptions(o)), dir: d}, nil
}

// journaled is a log that clears Identity.Journal when it is closed.
type journaled struct {
	Storage
	dir    *Dir
	opened bool
}

func (j *journaled) Open() (replica.Opened, error) {
	opened, err := j.Storage.Open()
	j.opened = err == nil
	return opened, err
}

func (j *journaled) Close() error {
	err := j.Storage.Close()
	if j.opened && err == nil && j.dir.saved {
		_ = j.dir.Update(func(i *Identity) { i.Journal = false }) // on failure, earlier builds merely stay locked out
	}
	return err
}
