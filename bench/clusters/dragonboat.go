package main

import (
	"context"
	"io"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
)

const dragonboatSettings = "RTTMillisecond 10, ElectionRTT 100, HeartbeatRTT 10, CheckQuorum, PreVote, no snapshots"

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
	start:    func(p place) (replica, error) { return startDragonboat(p, nil) },
}

// shard is the number of the only group.
const shard = 1

type dragonboatReplica struct {
	host    *dragonboat.NodeHost
	id      uint64
	session *client.Session // a no-op session, because the other libraries leave deduplication to the state machine
}

// startDragonboat uses the library's default log if factory is nil.
func startDragonboat(p place, log config.LogDBFactory) (replica, error) {
	for _, name := range []string{"config", "dragonboat", "logdb", "pebblekv", "raft", "raftpb", "registry", "rsm", "server",
		"settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	members := map[uint64]dragonboat.Target{}
	for i, a := range p.addresses {
		members[uint64(i+1)] = a
	}
	h, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: p.dir, RaftAddress: p.address(), RTTMillisecond: 10, Expert: config.ExpertConfig{LogDBFactory: log},
	})
	if err != nil {
		return nil, err
	}
	r := &dragonboatReplica{host: h, id: uint64(p.id), session: h.GetNoOPSession(shard)}
	machine := func(uint64, uint64) statemachine.IStateMachine { return dragonboatMachine{pairs{}} }
	if err := h.StartReplica(members, false, machine, config.Config{
		ShardID: shard, ReplicaID: r.id, ElectionRTT: 100, HeartbeatRTT: 10, CheckQuorum: true, PreVote: true,
	}); err != nil {
		h.Close()
		return nil, err
	}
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

func (r *dragonboatReplica) close() error {
	r.host.Close()
	return nil
}

// dragonboatMachine implements statemachine.IStateMachine. The library has a lock around it.
type dragonboatMachine struct{ pairs }

func (m dragonboatMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	m.put(e.Cmd)
	return statemachine.Result{}, nil
}

func (m dragonboatMachine) Lookup(key any) (any, error) { return m.get(key.([]byte), nil), nil }

func (m dragonboatMachine) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return errNoSnapshots
}

func (m dragonboatMachine) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return errNoSnapshots
}

func (m dragonboatMachine) Close() error { return nil }
