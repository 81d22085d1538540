package main

import (
	"context"
	"io"
	"net"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// seaworthyHost returns a group's replica.
type seaworthyHost func(group int) (*server.Server, error)

func startSeaworthy(p place) (host, error) {
	system.Mount(p.Dir, countingSystem{})
	l, err := net.Listen("tcp", p.Addresses[p.Host])
	if err != nil {
		return nil, err
	}
	h, err := multiraft.Start(multiraft.Config{Cluster: 0x5ea, Dir: p.Dir, Address: p.Addresses[p.Host], Listener: l,
		Configure: func(_ string, c *server.Config) error {
			c.Machine, c.Tick, c.HeartbeatTicks, c.ElectionTicks = machine{}, tick, heartbeatTicks, electionTicks
			return nil
		}})
	if err != nil {
		return nil, err
	}
	names := make([]string, p.Groups)
	var creating errgroup.Group
	creating.SetLimit(16)
	for group := range names {
		names[group] = strconv.Itoa(group)
		if group%hosts == p.Host {
			creating.Go(func() error { return h.Create(context.Background(), names[group], p.Addresses[:]...) })
		}
	}
	return seaworthyHost(func(group int) (*server.Server, error) { return h.Group(names[group]) }), creating.Wait()
}

// startServer starts a replica that has no host.
func startServer(p place) (host, error) {
	system.Mount(p.Dir, countingSystem{})
	l, err := net.Listen("tcp", p.Addresses[p.Host])
	if err != nil {
		return nil, err
	}
	c := server.Config{ID: core.ReplicaID(p.Host + 1), Cluster: 0x5ea, Dir: p.Dir, Machine: machine{}, Listener: l,
		Tick: tick, HeartbeatTicks: heartbeatTicks, ElectionTicks: electionTicks}
	for i, a := range p.Addresses {
		c.Founding = append(c.Founding, core.Member{ID: core.ReplicaID(i + 1), Address: a})
	}
	s, err := server.Start(c)
	return seaworthyHost(func(int) (*server.Server, error) { return s, nil }), err
}

func (h seaworthyHost) leads(group int) bool {
	s, err := h(group)
	if err != nil {
		return false
	}
	status, err := s.Status(context.Background())
	return err == nil && status.Role == core.RoleLeader
}

func (h seaworthyHost) write(ctx context.Context, group int, command []byte) error {
	s, err := h(group)
	if err == nil {
		_, err = s.Submit(ctx, command)
	}
	return err
}

// machine is a state machine without a state.
type machine struct{}

func (machine) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (machine) Query(_, reply []byte) []byte              { return reply }
func (machine) Snapshot() io.WriterTo                     { return strings.NewReader("") }
func (machine) Restore(io.Reader) error                   { return nil }
func (machine) Digest() uint64                            { return 0 }

// countingSystem counts all fsyncs: those of the journal, the groups' logs, snapshots, directories and identity files.
type (
	countingSystem struct{ system.OS }
	countingDir    struct{ system.LogDir }
	countingFile   struct{ vfs.File }
)

func (s countingSystem) OpenLog(path string) (system.LogDir, error) {
	d, err := s.OS.OpenLog(path)
	if err != nil {
		return nil, err
	}
	return countingDir{d}, nil
}

func (s countingSystem) ReplaceFile(path string, content []byte) error {
	fsyncs.Add(2)
	return s.OS.ReplaceFile(path, content)
}

func (s countingSystem) SyncDir(path string) error { fsyncs.Add(1); return s.OS.SyncDir(path) }
func (d countingDir) Sync() error                  { fsyncs.Add(1); return d.LogDir.Sync() }
func (f countingFile) Sync() error                 { fsyncs.Add(1); return f.File.Sync() }

func (d countingDir) Create(name string) (vfs.File, error) { return counting(d.LogDir.Create(name)) }
func (d countingDir) Open(name string) (vfs.File, error)   { return counting(d.LogDir.Open(name)) }

func counting(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f}, nil
}
