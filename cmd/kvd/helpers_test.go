package main

import (
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/secrets"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/server"
)

// addresses returns two free addresses, in the form of --member.
func addresses(t *testing.T) string {
	t.Helper()
	var list []string
	for range 2 {
		free, err := loopback.Free()
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, free)
	}
	return strings.Join(list, ",")
}

// eventually polls until done returns true.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s has not happened within a minute", what)
		}
	}
}

const exitFailed, exitUsage, exitRefused = daemon.ExitFailed, daemon.ExitUsage, daemon.ExitRefused

var run = program.Run

// devCluster has the addresses of kvd dev.
type devCluster struct{ port int }

func (d *devCluster) at(offset int) string { return "127.0.0.1:" + strconv.Itoa(d.port+offset) }

// process is a replica in the test's own process.
type process struct {
	replica *server.Server
	http    *http.Server
	kill    func() error
}

type access struct{ secrets *secrets.Store }

func openAccess() access { return access{new(secrets.Store)} }

// fixedStore is a daemon.App that ignores this machine's memory.
type fixedStore struct{ storeOptions }

func (fixedStore) Check() error { return nil }

func (s fixedStore) Open(c *server.Config, _ int) (daemon.Instance, error) { return s.open(c) }

func launch(c server.Config, store storeOptions, peers, clients, redis string, a access, profile bool, clientsMax int,
	logger *slog.Logger) (*process, error) {
	p, err := daemon.Launch(c, &daemon.Setup{Peers: peers, Clients: clients, Redis: redis, Secrets: a.secrets,
		Profile: profile, ClientsMax: clientsMax, Logger: logger}, fixedStore{store})
	if err != nil {
		return nil, err
	}
	return &process{p.Replica, p.HTTP, p.Kill}, nil
}
