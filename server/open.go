package server

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/intro"
	"github.com/seaworthy-raft/seaworthy/server/internal/logspace"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
	"github.com/seaworthy-raft/seaworthy/server/internal/recorder"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
)

// open creates the replica from the content of the data directory.
func (s *Server) open(host replica.Host) (_ *replica.Replica, err error) {
	c := &s.config
	s.dir, err = datadir.Open(c.Dir, s.claim())
	if err != nil {
		return nil, err
	}
	isNew, identity := s.dir.IsNew(), s.dir.Identity()
	s.versions.require(identity.Version)
	s.versions.revision.Require(identity.Revision)
	s.files = &shortage.Dir{Dir: s.dir.Files(), Shortages: &s.shortages, Closed: s.closed, ErrClosed: ErrClosed}
	storage := &datadir.StorageOptions{Files: s.files, Founding: c.founding(), SegmentBytes: c.SegmentBytes, Own: c.Storage,
		Journal: c.env.Journal, Logger: s.logger}
	options, err := s.resume(isNew) // no snapshot interval: package logspace decides
	if err != nil {
		return nil, err
	}
	if err := s.dir.CheckState(c.Machine, options.Applied); err != nil {
		return nil, datadir.RefuseDamaged(err)
	}
	if identity.Fork != nil {
		machine := &datadir.Machine{State: c.Machine, Options: options, Tick: c.Tick, Check: s.versions.checkState,
			History: newHistory()}
		options.Applied, err = s.dir.Fork(storage, machine)
		if err != nil {
			return nil, s.refuse(err, core.EntryID{})
		}
		options.Resume(c.Machine)
	}
	if options.Applied.Index > 0 {
		if err := s.noteResumed(); err != nil {
			return nil, err
		}
	}
	options.Fetches = true
	storage.LoadBytes = logspace.LoadBytes(s.spaceSettings(&c.Limits))
	s.storage, err = s.dir.Storage(storage)
	if err != nil {
		return nil, datadir.RefuseDamaged(err)
	}
	if a := s.inbox.auditor; a != nil {
		s.storage = auditedStorage{s.storage, a}
		options.Recorder, _ = a.Observer.(replica.Recorder) // an observer may follow the core's inputs
	}
	config := core.Config{ID: c.ID, Cluster: c.Cluster, ElectionTicks: c.ElectionTicks, HeartbeatTicks: c.HeartbeatTicks,
		Jitter: rand.Uint32(), Limits: c.Limits, ExtendedResponses: true}
	if c.Record != "" {
		s.recorder = recorder.New(c.Record, s.logger)
		options.Recorder = s.recorder
	}
	options.CheckpointTicks, options.HostReadsChunks = s.comparison.init(c, s.dir.Diverged()), true
	r, err := replica.New(config, options, s.storage, host)
	if err != nil {
		return nil, s.refuse(err, core.EntryID{})
	}
	if err := s.dir.ClearForeign(); err != nil {
		return nil, err
	}
	s.resumed = options
	founders := s.storage.Founding()
	s.founders = intro.Founders(&founders)
	if isNew {
		// Either update marks the directory as used. If the log is missing later, the replica has lost its votes.
		if s.seat != nil && s.seat.Moved {
			s.moving.Store(true)
			return r, s.announceMove()
		}
		return r, s.dir.Update(func(i *datadir.Identity) { i.Address = c.Address })
	}
	members := r.Core().Configuration()
	moved, err := s.noteOwnAddress(&members)
	if err != nil {
		return nil, err
	}
	s.moving.Store(moved)
	membercheck.ReportOverridden(s.logger, core.Member{ID: c.ID, Address: c.Address}, c.Founding, &members, moved)
	return r, nil
}

// refuse adds the remedy to an error about the data, and marks the directory if its state is foreign; see
// datadir.Dir.MarkForeign for at.
func (s *Server) refuse(err error, at core.EntryID) error {
	if errors.Is(err, replica.ErrForeignState) {
		return errors.Join(datadir.RefuseDamaged(err), s.dir.MarkForeign(at))
	}
	return datadir.RefuseDamaged(err)
}

// claim returns the settings that the data directory must agree with.
func (s *Server) claim() datadir.Claim {
	c := &s.config
	claim := datadir.Claim{Cluster: c.Cluster, ID: c.ID, Tick: c.Tick, Supported: s.versions.supported,
		Revision:    s.versions.revision.Supported,
		SnapshotDir: c.SnapshotDir, Founders: c.founding().Voters, IfNew: membercheck.Founders(c.Founding, s.dialsTCP)}
	if c.ForbidFounding && len(c.Founding) > 0 {
		claim.IfNew = fmt.Errorf("%w: %s holds no replica, and founding a cluster is forbidden. For the first start of a "+
			"new cluster, allow it once. If replica %d has run before, it has lost its data. %s",
			ErrDirectory, c.Dir, c.ID, datadir.ReplaceAdvice)
	}
	return claim
}
