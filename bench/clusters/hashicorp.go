package main

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

var hashicorp = contestant{
	name:     "hashicorp",
	modules:  []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "github.com/hashicorp/go-metrics"},
	settings: "MaxAppendEntries 1024, BatchApplyCh, no snapshots, and the log raft-wal with a LogCache of 16,384 entries",
	start:    startHashicorp,
}

type hashicorpReplica struct {
	raft      *raft.Raft
	machine   *hashicorpMachine
	transport *raft.NetworkTransport
	log       *wal.WAL
}

func startHashicorp(p place) (_ replica, err error) {
	r := &hashicorpReplica{machine: &hashicorpMachine{pairs: pairs{}}}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	if err := os.Mkdir(p.dir, 0o755); err != nil {
		return nil, err
	}
	if r.log, err = wal.Open(p.dir); err != nil {
		return nil, err
	}
	quiet := hclog.NewNullLogger()
	if r.transport, err = raft.NewTCPTransportWithLogger(p.address(), nil, 3, 10*time.Second, quiet); err != nil {
		return nil, err
	}
	var members raft.Configuration
	for i, a := range p.addresses {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i + 1)), Address: raft.ServerAddress(a)})
	}
	config := raft.DefaultConfig()
	config.LocalID = members.Servers[p.id-1].ID
	config.Logger = quiet
	config.MaxAppendEntries = 1024
	config.BatchApplyCh = true
	config.SnapshotThreshold = math.MaxUint64
	snapshots := raft.NewDiscardSnapshotStore()
	if err := raft.BootstrapCluster(config, r.log, r.log, snapshots, r.transport, members); err != nil {
		return nil, err
	}
	// Without a cache, or with the usual one of 512 entries, a leader with a thousand clients reads the entries to send
	// from its files, and takes three times as long.
	cache, err := raft.NewLogCache(16<<10, r.log)
	if err != nil {
		return nil, err
	}
	r.raft, err = raft.NewRaft(config, r.machine, cache, r.log, snapshots, r.transport)
	return r, err
}

func (r *hashicorpReplica) leads() bool { return r.raft.State() == raft.Leader }

func (r *hashicorpReplica) write(_ context.Context, command []byte) error {
	return r.raft.Apply(command, 0).Error()
}

// read gives a slightly weaker guarantee than the others: it may miss entries that are committed but not yet applied.
func (r *hashicorpReplica) read(_ context.Context, key []byte) error {
	if err := r.raft.VerifyLeader().Error(); err != nil {
		return err
	}
	r.machine.read(key)
	return nil
}

// close closes whatever has been opened.
func (r *hashicorpReplica) close() (err error) {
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

// hashicorpMachine implements raft.FSM. The library leaves reads to its user, and with them the lock.
type hashicorpMachine struct {
	mu sync.RWMutex
	pairs
}

func (m *hashicorpMachine) Apply(entry *raft.Log) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.put(entry.Data)
	return nil
}

func (m *hashicorpMachine) read(key []byte) []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.get(key, nil)
}

func (m *hashicorpMachine) Snapshot() (raft.FSMSnapshot, error) { return nil, errNoSnapshots }
func (m *hashicorpMachine) Restore(io.ReadCloser) error         { return errNoSnapshots }
