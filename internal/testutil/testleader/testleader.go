// Package testleader keeps the leader of a real test cluster stable. On a busy machine, a slow fsync or a descheduled
// process exceeds the default election timeout, and the resulting election fails requests that a test expects to
// succeed.
package testleader

import (
	"context"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Replica is the part of *server.Server that Hold needs. It is an interface so that the tests of package server can
// import this package.
type Replica interface {
	Barrier(context.Context) error
	Settings(context.Context) (core.Settings, error)
	Configure(context.Context, core.Settings) error
	Done() <-chan struct{}
}

const (
	defaultTicks = 30   // as in server.Config
	heldTicks    = 1500 // 15 s with the default tick

	// holdTimeMax only ends a test that hangs. On an overloaded machine, a stable leader can take more than a minute.
	holdTimeMax = 5 * time.Minute
)

// Hold waits until all running replicas follow a leader, and then raises their election timeout so far that the leader
// stays. Leadership transfers still work. Call Release before a step that needs a failover.
func Hold[R Replica](t testing.TB, replicas []R) {
	t.Helper()
	for deadline := time.Now().Add(holdTimeMax); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if !caughtUp(t, replicas) {
			continue
		}
		setElectionTicks(t, replicas, heldTicks)
		if caughtUp(t, replicas) {
			return
		}
		Release(t, replicas) // an election began in between
	}
	t.Fatalf("no stable leader within %v", holdTimeMax)
}

// Release restores the default election timeout.
func Release[R Replica](t testing.TB, replicas []R) {
	t.Helper()
	setElectionTicks(t, replicas, defaultTicks)
}

func caughtUp[R Replica](t testing.TB, replicas []R) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for _, r := range replicas {
		if running(r) && r.Barrier(ctx) != nil {
			return false
		}
	}
	return true
}

func setElectionTicks[R Replica](t testing.TB, replicas []R, ticks uint32) {
	t.Helper()
	for _, r := range replicas {
		if !running(r) {
			continue
		}
		settings, err := r.Settings(t.Context())
		if err == nil {
			settings.ElectionTicks = ticks
			err = r.Configure(t.Context(), settings)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func running(r Replica) bool {
	select {
	case <-r.Done():
		return false
	default:
		return true
	}
}
