package server

import (
	"errors"
	"time"
)

// Tuning holds the fields of [Config] that [Server.Tune] can change. They have the same meanings and defaults. The limits
// and timeouts of the Raft core change with [Server.Configure].
type Tuning struct {
	SnapshotBytes     uint64
	SnapshotInterval  time.Duration
	LogMemoryBytes    uint64
	LogMemoryPercent  uint32
	RetainSnapshots   int
	ClusterVersionMax uint32
}

// Tuning returns the part of c that can change while the replica runs.
func (c *Config) Tuning() Tuning {
	return Tuning{c.SnapshotBytes, c.SnapshotInterval, c.LogMemoryBytes, c.LogMemoryPercent, c.RetainSnapshots, c.ClusterVersionMax}
}

// Tuning returns the values in effect, with defaults filled in.
func (s *Server) Tuning() Tuning { return *s.tuning.load() }

// Tune replaces this replica's [Tuning] while it runs, unless t is invalid. The change is not persisted. If it changes the
// cluster version that this replica allows, the replica reconnects to its peers to tell them, and commands that are being
// forwarded may then fail with [ErrUnknown].
func (s *Server) Tune(t Tuning) error {
	if err := t.check(); err != nil {
		return err
	}

	old := s.tuning.replace(t)
	if old.ClusterVersionMax != t.ClusterVersionMax &&
		(s.versions.current().Cluster < s.versions.supported || s.versions.current().Revision < s.versions.revision.Supported) {
		s.peers.Reconnect()
	}
	return nil
}

func (t Tuning) check() (err error) {
	if t.SnapshotInterval < 0 {
		err = errors.New("server: SnapshotInterval is negative")
	}
	if t.RetainSnapshots < 0 {
		err = errors.Join(err, errors.New("server: RetainSnapshots is negative"))
	}
	if t.LogMemoryBytes != 0 && t.LogMemoryBytes < 1<<20 {
		err = errors.Join(err, errors.New("server: LogMemoryBytes is less than 1 MiB"))
	}
	return err
}
