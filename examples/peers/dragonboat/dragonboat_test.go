package dragonboat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

const (
	shard = 1
	keys  = 8
)

var members = map[uint64]dragonboat.Target{1: "a:7000", 2: "b:7000", 3: "c:7000"}

// TestDragonboat checks that reads and writes are linearizable, that replicas agree, and that each serves writes after
// the last fault. Half of the seeds use the default log, on Pebble, and the others use tan.
func TestDragonboat(t *testing.T) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		w.AllowExits()                 // it may panic on purpose at a disk error
		expert := config.ExpertConfig{ // few workers and small buffers, since there is only one shard
			LogDB:  config.GetTinyMemLogDBConfig(),
			Engine: config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 2, CloseShards: 1},
		}
		expert.LogDB.Shards, expert.LogDB.KVWriteBufferSize = 1, 256<<10
		if rand.IntN(2) == 0 {
			expert.LogDBFactory = tan.Factory
		}
		applied := map[uint64]string{}
		for id := uint64(1); id <= 3; id++ {
			name, _, _ := strings.Cut(members[id], ":")
			w.Machine(name, func(dir string) error {
				host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
					NodeHostDir: dir, RaftAddress: members[id], RTTMillisecond: 100, Expert: expert,
				})
				if err != nil {
					return err
				}
				create := func(_, _ uint64) statemachine.IStateMachine { return &store{w, applied, map[string]string{}} }
				if err := host.StartReplica(members, false, create, config.Config{
					ShardID: shard, ReplicaID: id, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true, PreVote: true,
					SnapshotEntries: 50, CompactionOverhead: 10,
				}); err != nil {
					return err
				}
				c := client{w, host}
				w.Repeat(100*time.Millisecond, c.write)
				w.Repeat(100*time.Millisecond, c.read)
				w.Repeat(10*time.Second, func(context.Context) error { return host.RequestLeaderTransfer(shard, 1+rand.Uint64N(3)) })
				w.Eventually("a write succeeds", c.write)
				w.OnShutdown(host.Close)
				return nil
			})
		}
	})
}

// client makes requests at one replica, and records them.
type client struct {
	w    *progsim.World
	host *dragonboat.NodeHost
}

func (c client) write(ctx context.Context) error {
	key := strconv.Itoa(rand.IntN(keys))
	call := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: strconv.Itoa(rand.Int())}
	return c.w.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		_, err := c.host.SyncPropose(ctx, c.host.GetNoOPSession(shard), []byte(key+"="+call.A))
		if errors.Is(err, dragonboat.ErrShardNotReady) { // the proposal was dropped
			err = fmt.Errorf("%w: %w", progsim.ErrRefused, err)
		}
		return linearizability.Done(true), err
	})
}

func (c client) read(ctx context.Context) error {
	key := strconv.Itoa(rand.IntN(keys))
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	return c.w.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		value, err := c.host.SyncRead(ctx, shard, key)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", progsim.ErrRefused, err)
		}
		return value.([]byte), nil
	})
}

// store implements statemachine.IStateMachine. Its commands have the form key=value.
type store struct {
	w       *progsim.World
	applied map[uint64]string // the commands by index, shared by all machines
	values  map[string]string
}

func (s *store) Update(e statemachine.Entry) (statemachine.Result, error) {
	if other, ok := s.applied[e.Index]; ok && other != string(e.Cmd) {
		s.w.Failf("Agreement", "index %d is %s here, and %s elsewhere", e.Index, e.Cmd, other)
	}
	s.applied[e.Index] = string(e.Cmd)
	key, value, _ := strings.Cut(string(e.Cmd), "=")
	s.values[key] = value
	return statemachine.Result{}, nil
}

func (s *store) Lookup(key any) (any, error) {
	value, ok := s.values[key.(string)]
	return linearizability.Found(value, ok), nil
}

func (s *store) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return json.NewEncoder(w).Encode(s.values)
}

func (s *store) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	clear(s.values)
	return json.NewDecoder(r).Decode(&s.values)
}

func (s *store) Close() error { return nil }
