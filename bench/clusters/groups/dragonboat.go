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
	"github.com/lni/vfs"
)

type dragonboatHost struct {
	*dragonboat.NodeHost
	id       uint64
	sessions []*client.Session // no-op sessions, by group
}

// startPebble uses the library's defaults: 16 instances of Pebble, and 16 workers.
func startPebble(p place) (host, error) { return startDragonboat(p, config.ExpertConfig{}) }

// startOnePebble lets all groups share one log and one worker, and thus their fsyncs.
func startOnePebble(p place) (host, error) {
	expert := config.GetDefaultExpertConfig()
	expert.LogDB.Shards = 1
	expert.Engine.ExecShards = 1
	return startDragonboat(p, expert)
}

// startTan gives each group a log of its own. The library does not export tan's multiplexed mode.
func startTan(p place) (host, error) {
	return startDragonboat(p, config.ExpertConfig{LogDBFactory: tan.Factory})
}

// startDragonboat leaves quiescence off, which is the default.
func startDragonboat(p place, expert config.ExpertConfig) (host, error) {
	for _, name := range []string{"config", "dragonboat", "logdb", "pebblekv", "raft", "raftpb", "registry", "rsm", "server",
		"settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	members := map[uint64]dragonboat.Target{}
	for i, a := range p.Addresses {
		members[uint64(i+1)] = a
	}
	expert.FS = vfs.Wrap(vfs.Default, syncCounter{})
	n, err := dragonboat.NewNodeHost(config.NodeHostConfig{NodeHostDir: p.Dir, RaftAddress: p.Addresses[p.Host],
		RTTMillisecond: uint64(tick.Milliseconds()), Expert: expert})
	if err != nil {
		return nil, err
	}
	h := &dragonboatHost{NodeHost: n, id: uint64(p.Host + 1)}
	for group := range uint64(p.Groups) {
		if err := n.StartReplica(members, false, func(_, _ uint64) statemachine.IStateMachine { return dragonboatMachine{} },
			config.Config{ShardID: group + 1, ReplicaID: h.id, ElectionRTT: electionTicks, HeartbeatRTT: heartbeatTicks,
				CheckQuorum: true, PreVote: true}); err != nil {
			return nil, err
		}
		h.sessions = append(h.sessions, n.GetNoOPSession(group+1))
	}
	return h, nil
}

func (h *dragonboatHost) leads(group int) bool {
	leader, _, known, err := h.GetLeaderID(uint64(group + 1))
	return err == nil && known && leader == h.id
}

func (h *dragonboatHost) write(ctx context.Context, group int, command []byte) error {
	_, err := h.SyncPropose(ctx, h.sessions[group], command)
	return err
}

// syncCounter counts fsyncs through the library's error injection, which is the only wrapper of files that it accepts.
type syncCounter struct{}

func (syncCounter) MaybeError(op vfs.Op) error {
	if op == vfs.OpSync {
		fsyncs.Add(1)
	}
	return nil
}

// dragonboatMachine is a state machine without a state.
type dragonboatMachine struct{}

func (dragonboatMachine) Update(statemachine.Entry) (statemachine.Result, error) {
	return statemachine.Result{}, nil
}

func (dragonboatMachine) Lookup(any) (any, error) { return nil, nil }
func (dragonboatMachine) Close() error            { return nil }

func (dragonboatMachine) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}

func (dragonboatMachine) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return nil
}
