//go:build progsim

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// simulatedHosts are three founders, and a replica that joins.
var simulatedHosts = []string{"a", "b", "c", "d"}

// TestSimulatedProgram runs main on simulated machines, with its settings, signals and real files. The simulation of the
// server has a richer workload, but starts below the command line, and cannot tear a commit to bbolt.
func TestSimulatedProgram(t *testing.T) {
	progsim.Run(t, testsize.Pick(4, 200), func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		var addresses []string
		for i, host := range simulatedHosts {
			r := &simulatedReplica{world: w, id: i + 1, separateSnapshots: rand.N(3) == 0, changesEngine: rand.N(4) == 0}
			w.Machine(host, r.boot)
			addresses = append(addresses, host+":8000")
		}

		s := &simulatedClients{world: w, cluster: simulatedClient(t, addresses...), replicas: map[string]*client.Client{}}
		for _, address := range addresses {
			s.replicas[address] = simulatedClient(t, address)
		}
		w.Repeat(100*time.Millisecond, s.useRegister)
		w.Repeat(100*time.Millisecond, s.useRegister)
		w.Repeat(200*time.Millisecond, s.increment)
		w.Eventually("all replicas have the same keys", s.compareReplicas)
	})
}

// A simulatedReplica holds what its operator keeps the same from boot to boot.
type simulatedReplica struct {
	world                            *progsim.World
	id                               int
	separateSnapshots, changesEngine bool
}

func (r *simulatedReplica) boot(dir string) error {
	member := func(id int) string { return fmt.Sprintf("--member=%d=%s:7000,%[2]s:8000", id, simulatedHosts[id-1]) }
	config := fmt.Sprintf("kvd%d.toml", r.id) // outside dir, so that it is never torn
	os.Args = []string{"kvd", "start", fmt.Sprint("--id=", r.id), "--dir", filepath.Join(dir, "data"), "--config", config,
		"--insecure-open-to-everybody", "--tick=25ms", "--election-ticks=20", "--compare-interval=2s"}
	if r.id <= 3 {
		os.Args = append(os.Args, member(1), member(2), member(3))
	} else {
		os.Args = append(os.Args, member(r.id), "--join=a:8000,b:8000,c:8000")
	}
	if r.separateSnapshots {
		os.Args = append(os.Args, "--snapshot-dir", filepath.Join(dir, "snapshots"))
	}

	engine := "bbolt"
	if r.changesEngine && rand.N(2) == 0 {
		engine = memory
	}
	if err := errors.Join(os.Setenv("KVD_ENGINE", engine), writeSimulatedConfig(config)); err != nil {
		return err
	}

	go func() {
		for {
			time.Sleep(rand.N(20 * time.Second))
			if err := errors.Join(writeSimulatedConfig(config), syscall.Kill(os.Getpid(), syscall.SIGHUP)); err != nil {
				r.world.Failf("Reload", "cannot ask for a reload: %v", err)
			}
		}
	}()
	main()
	return nil
}

// writeSimulatedConfig draws settings that can be reloaded. They make snapshots, and so commits to bbolt, frequent.
func writeSimulatedConfig(name string) error {
	text := fmt.Sprintf("snapshot-bytes = %d\ntrailing-log-bytes = %d\nsnapshot-chunk-bytes = %d\nretain-snapshots = %d\n",
		8<<10<<rand.N(4), 1<<10<<rand.N(7), 4<<10<<rand.N(5), rand.N(4)/3)
	text += fmt.Sprintf("snapshot-interval = \"%v\"\n", 50*time.Millisecond<<rand.N(4))
	return errors.Join(os.WriteFile(name+".new", []byte(text), 0o600), os.Rename(name+".new", name))
}

func simulatedClient(t *testing.T, addresses ...string) *client.Client {
	c, err := client.New(client.Config{Addresses: addresses})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// simulatedKeys is the number of registers.
const simulatedKeys = 24

type simulatedClients struct {
	world    *progsim.World
	cluster  *client.Client
	replicas map[string]*client.Client
	// The counter must be from acknowledged to attempted.
	acknowledged, attempted int64
}

// useRegister reads or writes a key. The values span up to several pages of bbolt.
func (s *simulatedClients) useRegister(ctx context.Context) error {
	key := fmt.Sprint("k", rand.N(simulatedKeys))
	if rand.N(3) == 0 {
		return s.read(ctx, key)
	}

	call := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: fmt.Sprint(rand.Uint32())}
	return s.world.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		_, err := s.cluster.Put(ctx, key, []byte(call.A+strings.Repeat(" ", rand.N(16<<rand.N(11)))))
		if err != nil && !errors.Is(err, client.ErrUnknown) {
			err = errors.Join(err, progsim.ErrRefused)
		}
		return linearizability.Done(true), err
	})
}

func (s *simulatedClients) read(ctx context.Context, key string) error {
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	return s.world.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		reply, err := s.cluster.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(key)})
		if err != nil {
			return nil, errors.Join(err, progsim.ErrRefused)
		}
		return linearizability.Found(strings.TrimRight(string(reply.Value), " "), reply.Status == kv.StatusOK), nil
	})
}

func (s *simulatedClients) increment(ctx context.Context) error {
	s.attempted++
	before := s.acknowledged
	n, err := s.cluster.Increment(ctx, "counter", 1)
	if err != nil {
		return err
	}
	if n <= before || n > s.attempted {
		s.world.Failf("Counter", "increment number %d has returned %d, after %d was acknowledged", s.attempted, n, before)
	}
	s.acknowledged = max(s.acknowledged, n)
	return nil
}

// compareReplicas reads each replica's own copy of each key.
func (s *simulatedClients) compareReplicas(ctx context.Context) error {
	if err := s.increment(ctx); err != nil {
		return err
	}

	failed := make(chan error, simulatedKeys)
	for i := range simulatedKeys {
		go func() { failed <- s.compareKey(ctx, fmt.Sprint("k", i)) }()
	}
	var first error
	for range simulatedKeys {
		if err := <-failed; first == nil {
			first = err
		}
	}
	return first
}

func (s *simulatedClients) compareKey(ctx context.Context, key string) error {
	if err := s.read(ctx, key); err != nil {
		return err
	}
	get := &kv.Command{Op: kv.OpGet, Key: []byte(key)}
	want, err := s.cluster.Do(ctx, get)
	if err != nil {
		return err
	}

	for address, replica := range s.replicas {
		got, err := replica.Read(ctx, get, client.ReadOptions{Consistency: "stale"})
		if err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
		if !bytes.Equal(got.Value, want.Value) {
			return fmt.Errorf("%s has %.20q for %s, and the leader has %.20q", address, got.Value, key, want.Value)
		}
	}
	return nil
}
