//go:build progsim

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// The fourth machine joins during the run.
var machines = []string{"a", "b", "c", "d"}

// The third level: the same replicas on simulated machines, with partitions, kills, slow disks and power loss. hosttest
// checks each host, and progsim checks that the clients' history is linearizable and that the cluster recovers.
func TestSimulatedProgram(t *testing.T) {
	seeds := 3
	if os.Getenv("SEAWORTHY_FULL") != "" {
		seeds = 300
	}
	progsim.Run(t, seeds, func(w *progsim.World) {
		w.With("power-loss")
		cluster := hosttest.New(w.Failf)
		w.Attach(cluster)
		for i, name := range machines {
			w.Machine(name, func(dir string) error {
				c := testConfig(core.ReplicaID(i+1), dir, name+":7000", []string{"a:7000", "b:7000", "c:7000"})
				c.check = cluster.Process()
				return runMachine(w, c)
			})
		}

		for range 3 {
			w.Repeat(100*time.Millisecond, func(ctx context.Context) error { return put(ctx, w, anyMachine()) })
			w.Repeat(300*time.Millisecond, func(ctx context.Context) error { return get(ctx, w, anyMachine()) })
		}
		w.Repeat(3*time.Second, join)

		w.Eventually("a write succeeds", func(ctx context.Context) error { return put(ctx, w, anyMachine()) })
		for _, name := range machines {
			w.Eventually(name+" serves a read", func(ctx context.Context) error {
				_ = join(ctx) // it is refused if d is a member already
				return get(ctx, w, name)
			})
		}
	})
}

// runMachine runs one boot of a replica.
func runMachine(w *progsim.World, c config) error {
	err := c.listen(":8000")
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	defer close(stopped)
	w.OnShutdown(func() {
		cancel()
		<-stopped
	})
	return run(ctx, c)
}

func anyMachine() string { return machines[rand.N(len(machines))] }

// anyKey picks one of enough keys to keep the history of each easy to check.
func anyKey() string { return fmt.Sprint("/keys/", rand.N(8)) }

func join(ctx context.Context) error {
	_, _, err := send(ctx, http.MethodPut, anyMachine(), "/members/4", "d:7000")
	return err
}

func put(ctx context.Context, w *progsim.World, machine string) error {
	key, write := anyKey(), linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: fmt.Sprint(rand.Int())}
	return w.Call(key, linearizability.Register{}, write.Input(), func() ([]byte, error) {
		_, _, err := send(ctx, http.MethodPut, machine, key, write.A)
		return linearizability.Done(true), err
	})
}

func get(ctx context.Context, w *progsim.World, machine string) error {
	key, read := anyKey(), linearizability.RegisterCall{Op: linearizability.RegisterRead}
	return w.Call(key, linearizability.Register{}, read.Input(), func() ([]byte, error) {
		value, found, err := send(ctx, http.MethodGet, machine, key, "")
		if err != nil {
			return nil, errors.Join(err, progsim.ErrRefused) // a read has no effect
		}
		return linearizability.Found(value, found), nil
	})
}

// send makes a request. Its error matches progsim.ErrRefused if the request has certainly had no effect.
func send(ctx context.Context, method, machine, path, body string) (text string, found bool, err error) {
	status, text, err := call(ctx, method, machine+":8000", path, body)
	failure, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case isNetwork && failure.Op == "dial", status == statusRefused:
		return "", false, progsim.ErrRefused
	case err != nil:
		return "", false, err
	case status >= http.StatusBadRequest && status != http.StatusNotFound: // statusUnknown, or a timeout within net/http
		return "", false, errors.New(text)
	}
	return text, status == http.StatusOK, nil
}
