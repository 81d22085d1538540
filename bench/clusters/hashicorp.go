package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

var hashicorp = contestant{
	name:    "hashicorp",
	modules: []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "github.com/hashicorp/go-metrics"},
	settings: "MaxAppendEntries 1024, BatchApplyCh, a BatchingFSM, SnapshotInterval 250 ms, TrailingLogs an eighth of the closed loops' " +
		"SnapshotThreshold, the log raft-wal with a LogCache of 16,384 entries, and across distance MaxRPCsInFlight 130",
	start: startHashicorp,
	// VerifyLeader accepts the response to a heartbeat that was sent before the read began.
	noReads: true,
}

type hashicorpReplica struct {
	raft      *raft.Raft
	machine   *hashicorpMachine
	transport *raft.NetworkTransport
	log       *wal.WAL
	futures   awaited[raft.Future]
}

func startHashicorp(p place) (_ replica, err error) {
	r := &hashicorpReplica{machine: &hashicorpMachine{table: newTable(p.Shape)}}
	r.futures = await(func(_ *call, f raft.Future) error { return f.Error() })
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	if err := os.Mkdir(p.Dir, 0o755); err != nil {
		return nil, err
	}
	r.log, err = wal.Open(p.Dir)
	if err != nil {
		return nil, err
	}
	quiet := hclog.NewNullLogger()
	public, err := net.ResolveTCPAddr("tcp", p.Endpoint.Public)
	if err != nil {
		return nil, err
	}
	l, dial, err := p.TLS.listen(p.Endpoint.Listen)
	if err != nil {
		return nil, err
	}
	transport := raft.NetworkTransportConfig{Stream: streamLayer{l, public, dial}, Logger: quiet, MaxPool: 3, Timeout: 10 * time.Second}
	if p.Distant {
		transport.MaxRPCsInFlight = 130 // its documentation suggests more than the default for high latency only
	}
	r.transport = raft.NewNetworkTransportWithConfig(&transport)

	var members raft.Configuration
	for i, a := range p.Addresses {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i + 1)), Address: raft.ServerAddress(a)})
	}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(strconv.Itoa(p.ID))
	config.Logger = quiet
	config.HeartbeatTimeout = electionTimeout // a leader sends ten heartbeats in this time
	config.ElectionTimeout = electionTimeout
	config.MaxAppendEntries = 1024
	config.BatchApplyCh = true
	config.SnapshotThreshold = p.Shape.snapshotEntries()
	config.SnapshotInterval = 250 * time.Millisecond
	config.TrailingLogs = p.Shape.trailingEntries()
	files, err := raft.NewFileSnapshotStoreWithLogger(p.Dir, 1, quiet)
	if err != nil {
		return nil, err
	}
	if len(p.Addresses) > 0 {
		if err := raft.BootstrapCluster(config, r.log, r.log, files, r.transport, members); err != nil {
			return nil, err
		}
	}
	// Without a cache, or with the usual one of 512 entries, a leader with a thousand clients reads the entries to send
	// from its files, and takes three times as long.
	cache, err := raft.NewLogCache(16<<10, compactedLog{r.log})
	if err != nil {
		return nil, err
	}
	r.raft, err = raft.NewRaft(config, r.machine, cache, r.log, files, r.transport)
	return r, err
}

// streamLayer implements raft.StreamLayer.
type streamLayer struct {
	net.Listener
	public net.Addr
	dial   dialer
}

func (s streamLayer) Addr() net.Addr { return s.public }

func (s streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.dial(ctx, string(address))
}

// compactedLog hides compacted entries. raft-wal still returns those of its last segment, and a new member would
// receive them instead of the snapshot.
type compactedLog struct{ *wal.WAL }

func (l compactedLog) GetLog(index uint64, entry *raft.Log) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if index < first {
		return raft.ErrLogNotFound
	}
	return l.WAL.GetLog(index, entry)
}

func (r *hashicorpReplica) leads() bool { return r.raft.State() == raft.Leader }

func (r *hashicorpReplica) write(_ context.Context, command []byte) error {
	return r.raft.Apply(command, 0).Error()
}

func (r *hashicorpReplica) read(context.Context, []byte) error { return errors.ErrUnsupported }

func (r *hashicorpReplica) submit(calls []*call) {
	for _, c := range calls {
		r.futures.add(c, r.raft.Apply(c.data, 0))
	}
}

func (r *hashicorpReplica) snapshot(context.Context) error { return r.raft.Snapshot().Error() }

func (r *hashicorpReplica) addLearner(_ context.Context, p place) error {
	return r.raft.AddNonvoter(raft.ServerID(strconv.Itoa(p.ID)), raft.ServerAddress(p.Endpoint.Public), 0, 0).Error()
}

func (r *hashicorpReplica) peek(_ context.Context, key []byte) []byte { return r.machine.read(key) }

// close closes whatever has been opened.
func (r *hashicorpReplica) close() (err error) {
	close(r.futures)
	if r.raft != nil {
		err = r.raft.Shutdown().Error()
	}
	if r.transport != nil {
		err = errors.Join(err, r.transport.Close())
	}
	if r.log != nil {
		err = errors.Join(err, r.log.Close())
	}
	return err
}

// hashicorpMachine implements raft.BatchingFSM. The library leaves reads to its user, and with them the lock.
type hashicorpMachine struct {
	mu sync.RWMutex
	*table
}

func (m *hashicorpMachine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

func (m *hashicorpMachine) ApplyBatch(entries []*raft.Log) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range entries {
		if e.Type == raft.LogCommand {
			m.put(e.Data)
		}
	}
	return make([]any, len(entries))
}

func (m *hashicorpMachine) read(key []byte) []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.get(key, nil)
}

func (m *hashicorpMachine) Snapshot() (raft.FSMSnapshot, error) {
	return hashicorpSnapshot{m.snapshot()}, nil
}

func (m *hashicorpMachine) Restore(r io.ReadCloser) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return errors.Join(m.restore(r), r.Close())
}

type hashicorpSnapshot struct{ view }

func (s hashicorpSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (hashicorpSnapshot) Release() {}
