package main

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
)

const dragonboatSettings = "RTTMillisecond 10, CheckQuorum, PreVote, a concurrent state machine, " +
	"CompactionOverhead an eighth of the closed loops' SnapshotEntries"

var dragonboatTan = contestant{
	name:     "dragonboat-tan",
	modules:  []string{"github.com/lni/dragonboat/v4"},
	settings: dragonboatSettings + ", and its log plugin tan",
	start:    func(p place) (replica, error) { return startDragonboat(p, tan.Factory) },
}

var dragonboatPebble = contestant{
	name:     "dragonboat-pebble",
	modules:  []string{"github.com/lni/dragonboat/v4", "github.com/cockroachdb/pebble"},
	settings: dragonboatSettings,
	nearOnly: true,
	start:    func(p place) (replica, error) { return startDragonboat(p, nil) },
}

// shard is the number of the only group.
const shard = 1

type dragonboatReplica struct {
	host    *dragonboat.NodeHost
	id      uint64
	session *client.Session // a no-op session, because the other libraries leave deduplication to the state machine
	futures awaited[*dragonboat.RequestState]
}

// startDragonboat uses the library's default log if factory is nil.
func startDragonboat(p place, log config.LogDBFactory) (replica, error) {
	for _, name := range []string{"config", "dragonboat", "logdb", "pebblekv", "raft", "raftpb", "registry", "rsm", "server",
		"settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	members := map[uint64]dragonboat.Target{}
	for i, a := range p.Addresses {
		members[uint64(i+1)] = a
	}
	h, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: p.Dir, RaftAddress: p.Endpoint.Public, ListenAddress: p.Endpoint.Listen, RTTMillisecond: uint64(tick.Milliseconds()),
		MutualTLS: p.TLS != credentials{}, CAFile: p.TLS.CAFile, CertFile: p.TLS.CertFile, KeyFile: p.TLS.KeyFile,
		Expert: config.ExpertConfig{LogDBFactory: log},
	})
	if err != nil {
		return nil, err
	}
	r := &dragonboatReplica{host: h, id: uint64(p.ID), session: h.GetNoOPSession(shard)}
	machine := func(uint64, uint64) statemachine.IConcurrentStateMachine {
		return &dragonboatMachine{table: newTable(p.Shape)}
	}
	joins := len(members) == 0
	if err := h.StartConcurrentReplica(members, joins, machine, config.Config{
		ShardID: shard, ReplicaID: r.id, CheckQuorum: true, PreVote: true, IsNonVoting: joins,
		ElectionRTT: uint64(electionTimeout / tick), HeartbeatRTT: uint64(heartbeatInterval / tick),
		SnapshotEntries: p.Shape.snapshotEntries(), CompactionOverhead: p.Shape.trailingEntries(),
	}); err != nil {
		h.Close()
		return nil, err
	}
	r.futures = await(r.wait)
	return r, nil
}

func (r *dragonboatReplica) leads() bool {
	leader, _, known, err := r.host.GetLeaderID(shard)
	return err == nil && known && leader == r.id
}

func (r *dragonboatReplica) write(ctx context.Context, command []byte) error {
	_, err := r.host.SyncPropose(ctx, r.session, command)
	return err
}

func (r *dragonboatReplica) read(ctx context.Context, key []byte) error {
	_, err := r.host.SyncRead(ctx, shard, key)
	return err
}

func (r *dragonboatReplica) submit(calls []*call) {
	for _, c := range calls {
		if state, err := r.begin(c); err != nil {
			c.finish(err)
		} else {
			r.futures.add(c, state)
		}
	}
}

func (r *dragonboatReplica) begin(c *call) (*dragonboat.RequestState, error) {
	const timeout = 5 * time.Second
	if c.read {
		return r.host.ReadIndex(shard, timeout)
	}
	return r.host.Propose(r.session, c.data, timeout)
}

func (r *dragonboatReplica) wait(c *call, state *dragonboat.RequestState) (err error) {
	defer state.Release()
	if result := <-state.AppliedC(); !result.Completed() {
		return errors.New("the request was dropped, or timed out")
	}
	if c.read {
		_, err = r.host.ReadLocalNode(state, c.data)
	}
	return err
}

func (r *dragonboatReplica) snapshot(ctx context.Context) error {
	_, err := r.host.SyncRequestSnapshot(ctx, shard, dragonboat.DefaultSnapshotOption)
	return err
}

func (r *dragonboatReplica) addLearner(ctx context.Context, p place) error {
	return r.host.SyncRequestAddNonVoting(ctx, shard, uint64(p.ID), p.Endpoint.Public, 0)
}

func (r *dragonboatReplica) peek(_ context.Context, key []byte) []byte {
	value, _ := r.host.StaleRead(shard, key)
	b, _ := value.([]byte)
	return b
}

func (r *dragonboatReplica) close() error {
	r.host.Close()
	close(r.futures)
	return nil
}

// dragonboatMachine implements statemachine.IConcurrentStateMachine, which gets entries in batches and saves snapshots in
// the background.
type dragonboatMachine struct {
	mu sync.RWMutex
	*table
}

func (m *dragonboatMachine) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range entries {
		m.put(entries[i].Cmd)
	}
	return entries, nil
}

func (m *dragonboatMachine) Lookup(key any) (any, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.get(key.([]byte), nil), nil
}

func (m *dragonboatMachine) PrepareSnapshot() (any, error) { return m.snapshot(), nil }

func (m *dragonboatMachine) SaveSnapshot(prepared any, w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	_, err := prepared.(view).WriteTo(w)
	return err
}

func (m *dragonboatMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.restore(r)
}

func (m *dragonboatMachine) Close() error { return nil }
