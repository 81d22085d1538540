package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// storeFlags holds the flags that only the key-value store has.
type storeFlags struct {
	engine string
	quota  cli.Size
}

func addFlags(f *pflag.FlagSet) daemon.App {
	s := &storeFlags{}
	f.StringVar(&s.engine, "engine", memory, "storage `engine`: btree (in memory) or bbolt (in a file, for stores larger than memory)")
	f.Var(&s.quota, "quota-bytes",
		"refuse writes that grow the store beyond this `size` (default: a quarter of the memory for btree, none for bbolt)")
	return s
}

// Check implements daemon.App.
func (s *storeFlags) Check() error {
	if _, ok := engines[s.engine]; !ok {
		return fmt.Errorf("--engine %s: want %s", s.engine, strings.Join(slices.Sorted(maps.Keys(engines)), " or "))
	}
	return nil
}

// Open implements daemon.App.
func (s *storeFlags) Open(c *server.Config, replicas int) (daemon.Instance, error) {
	tuneCollector(garbageBytes(s.engine, memoryLimit()))
	return storeOptions{engine: s.engine, quota: uint64(s.quota), memory: memoryLimit() / uint64(replicas)}.open(c)
}

// store is an open store.
type store struct {
	io.Closer // the engine
	options   kvserver.Options
	limits    storeOptions
	// awaitsSpace is set while the engine waits for disk space.
	awaitsSpace atomic.Bool
	rebuilt     bool // the engine's file was corrupt
}

func (o storeOptions) open(c *server.Config) (daemon.Instance, error) {
	reportEngine(o.engine, c)
	machine, engine, err := newStore(o.engine, c)
	if err != nil {
		return nil, err
	}
	s := &store{Closer: engine, options: kvserver.Options{Changes: kvserver.NewChanges(machine), OfferBatches: true}, limits: o}
	serverenv.EnvOf(c).MachineAwaitsSpace = s.awaitsSpace.Load
	if rebuilt, ok := engine.(rebuiltEngine); ok {
		s.Closer = rebuilt.Closer
		s.rebuilt = true
	}
	o.limit(c, &s.options)
	c.Machine = machine
	return s, nil
}

// Serve implements daemon.Instance.
func (s *store) Serve(replica *server.Server, setup *daemon.Setup) (daemon.Frontend, error) {
	o, access := s.options, setup.Options()
	o.Tokens, o.Hosts, o.DialTLS, o.Logger, o.Profile = access.Tokens, access.Hosts, access.DialTLS, setup.Logger, setup.Profile
	o.AdminTokens = access.AdminTokens
	o.TrustNetwork = access.TrustNetwork
	o.Secrets = func() kvserver.SecretsStatus { return kvserver.SecretsStatus(setup.Secrets.Status()) }
	if s.rebuilt {
		replica.Measures().Corruptions.Add(1)
	}
	running, stop := context.WithCancel(context.Background())
	logFailedCompactions(s.Closer, setup.Logger)
	waitWhenFull(running, s.Closer, &s.awaitsSpace, setup.Logger)
	redis := kvserver.NewRedis(replica, o)
	return daemon.Frontend{HTTP: redis.Web(), Redis: redis, Drain: o.Changes.Close, Stop: stop,
		Limit: func(c *server.Config) { s.limits.limit(c, new(kvserver.Options)) }}, nil
}
