package datadir

import (
	"errors"
	"log/slog"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// pairedDir is a separate snapshot directory. Its generation rises with each snapshot, and when the replica starts and
// stops, so that a copy of the log from before any of these is refused; see system.CheckGeneration.
type pairedDir struct {
	system.LogDir
	log       vfs.Dir
	advancing chan struct{} // a lock; waiting for a Mutex would stop the clock of testing/synctest
}

func (p *pairedDir) advance() error {
	p.advancing <- struct{}{}
	defer func() { <-p.advancing }()
	return system.AdvanceGeneration(p.log, p.LogDir)
}

// noteBoot is called when the replica starts and stops, while no snapshot is being written.
func (p *pairedDir) noteBoot(boot core.Boot) error {
	return errors.Join(system.RecordBoot(p.LogDir, uint64(boot)), p.advance())
}

func (p *pairedDir) announce(name string) error {
	p.advancing <- struct{}{}
	defer func() { <-p.advancing }()
	return system.AnnounceSnapshot(p.LogDir, name)
}

// Create implements vfs.Dir.
func (p *pairedDir) Create(name string) (vfs.File, error) {
	if err := p.announce(name); err != nil {
		return nil, err
	}

	f, err := p.LogDir.Create(name)
	if err != nil {
		return nil, err
	}
	return pairedFile{f, p}, nil
}

// pairedFile is a new snapshot. The log syncs it once, when it is complete.
type pairedFile struct {
	vfs.File
	dir *pairedDir
}

// Sync implements vfs.File.
func (f pairedFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	return f.dir.advance()
}

// NoteStarted is called once the replica has accepted the directory. It makes earlier copies of the log outdated, and
// reports the snapshots that were set aside. A failure is only logged, because a replica can run without new snapshots.
func (d *Dir) NoteStarted(boot core.Boot, logger *slog.Logger) {
	d.boot = boot
	names, err := d.files.Names()
	for _, name := range names {
		if strings.HasPrefix(name, system.UnclaimedPrefix) {
			logger.Warn("a snapshot that this log does not name was set aside. If this is the replica's current data "+
				"directory, you may delete the file; otherwise stop the replica", "file", name)
		}
	}

	if d.paired != nil {
		err = errors.Join(err, d.paired.noteBoot(boot))
	}
	if err != nil {
		logger.Warn("cannot record this start with the snapshots", "error", err)
	}
}
