package serversim

import (
	"errors"
	"io"
	"path/filepath"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// ownStorage is the Config.Storage of a plan with OwnStorage: a write-ahead log of which the server knows only the
// interface. It meets the faults of its machine, except that its volume never lacks space or descriptors for entries.
type ownStorage struct {
	replica.Storage
	log, files io.Closer
}

// openStorage is server.Config.Storage.
func (p *Process) openStorage(founding core.Configuration) (replica.Storage, error) {
	files, err := p.System.OpenLog(filepath.Join(p.Config.Dir, filepath.FromSlash(hardware.StoragePath)))
	if err != nil {
		return nil, err
	}

	options := wal.Options{New: true, Life: wal.Life{1}, Founding: founding, SegmentBytes: p.System.SegmentBytes(),
		Lock: new(sync.Mutex)}
	if p.world.Plan.Seed%2 == 0 { // reading entries back is optional
		options.LoadBytes = LogMemoryBytes / 8
	}
	log := wal.New(files, options)
	return ownStorage{log, log, files}, nil
}

// Close implements io.Closer.
func (s ownStorage) Close() error { return errors.Join(s.log.Close(), s.files.Close()) }
