// Package servicetest tests a service of package service: in both simulations, across an upgrade, and as a cluster
// within the test's process.
package servicetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/host/failover"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// Options configures a simulation of a service whose state is an S. The zero value is valid.
type Options[S any] struct {
	// Seeds is the number of seeds in each simulation. Zero means what package simtest chooses for replicas alone, and
	// 5 for the whole server.
	Seeds int
	// Arguments replaces the random arguments of some operations. By default they are drawn by reflection, from a few
	// short strings and small numbers, so that commands often meet.
	Arguments []Generator
	// Invariant, if not nil, returns an error if a state is invalid. It is called after each command.
	Invariant func(*S) error
	// Ignore lists the fields of S that are not replicated, such as caches; see simtest.Spec.
	Ignore []string
}

// Simulate tests a service under faults, in both simulations.
//
// The subtest "server" runs the whole service, with its Setup and its client, in [servertest.Simulate]. It checks that
// states converge, that the cluster recovers from crashes, restores and membership changes, and that no goroutine leaks.
//
// The other subtests run the state in [simtest.Machine], in parallel and after Simulate has returned. They find commands
// that are not deterministic, queries and rejected commands that change the state, and snapshots that lose something.
// They log how often each operation has succeeded.
func Simulate[S any](t *testing.T, s *service.Service[S], o Options[S]) {
	t.Helper()
	calls := callsOf(t, s, o.Arguments)
	t.Run("server", func(t *testing.T) { servertest.Simulate(t, cmp.Or(o.Seeds, 5), serverOf(t, s, &o, calls)) })
	simulateReplicas(t, s, &o, calls) // not in a subtest, where simtest would not find the caller's package
}

func simulateReplicas[S any](t *testing.T, s *service.Service[S], o *Options[S], calls *calls[S]) {
	tally := newTally(t, calls)
	spec := simtest.Spec[*observed[S]]{
		Command: calls.commandOrUpgrade, Describe: machine.Describe, Ignore: append([]string{"entryScope"}, o.Ignore...),
		State:  func(m *observed[S]) any { return m.State },
		Config: simtest.Config{Seeds: uint64(o.Seeds)},
		Invariant: func(m *observed[S]) error {
			if m.Stalled {
				return errors.New(machine.StalledTimer)
			}
			if m.mistake != nil || o.Invariant == nil {
				return m.mistake
			}
			return o.Invariant(m.State)
		},
	}
	if s.Open == nil {
		spec.New = func() *observed[S] { return observe(mustOpen(t, s), tally) }
	} else {
		spec.Open = func(dir string) (*observed[S], error) {
			m, err := open(s, dir)
			if err != nil {
				return nil, err
			}
			return observe(m, tally), nil
		}
		spec.State = func(m *observed[S]) any { return m.Digest() }
	}
	if len(calls.queries) > 0 {
		spec.Query = calls.query
	}
	simtest.Adapted(t, spec, simtest.Adapter[*observed[S]]{SnapshotHeader: machine.EmptyHeaderBytes,
		Wrap: func(m *observed[S]) simtest.StateMachine { return m }})
}

// checked is a machine that checks an invariant after each command.
type checked[S any] struct {
	*machine.Machine[S]
	check func(*S)
}

func (c checked[S]) Apply(index, time uint64, command, reply []byte) []byte {
	reply = c.Machine.Apply(index, time, command, reply)
	c.check(c.State)
	return reply
}

func (o *Options[S]) checking(t *testing.T, s *service.Service[S]) func() replica.StateMachine {
	var report sync.Once
	return func() replica.StateMachine {
		if o.Invariant == nil {
			return mustOpen(t, s)
		}
		return checked[S]{mustOpen(t, s), func(state *S) {
			if err := o.Invariant(state); err != nil {
				report.Do(func() { t.Errorf("the invariant is broken: %v", err) })
			}
		}}
	}
}

func serverOf[S any](t *testing.T, s *service.Service[S], o *Options[S], calls *calls[S]) servertest.Service {
	return servertest.Service{
		New:   o.checking(t, s),
		Close: func(m replica.StateMachine) { _ = m.(io.Closer).Close() }, // its directory is not used again
		Request: func(r *rand.Rand) ([]byte, bool) {
			if len(calls.queries) > 0 && r.IntN(3) == 0 {
				return calls.query(r), true
			}
			return calls.command(r), false
		},
		Serve: func(ctx context.Context, running *server.Server, l net.Listener) {
			if err := calls.definition.Serve(ctx, running, l); err != nil {
				t.Error(err)
			}
		},
		Call: func(ctx context.Context, network servertest.Network, input []byte, read bool) ([]byte, error) {
			call, _ := machine.DecodeCall(input)
			result, err := calls.definition.Call(ctx, failover.Config{Addresses: network.Addresses, Dial: network.Dial}, call, read)
			if rejection, ok := errors.AsType[*service.Rejection](err); ok {
				return []byte("error: " + rejection.Message), nil
			} else if errors.Is(err, service.ErrUnknown) {
				err = fmt.Errorf("%w: %w", server.ErrUnknown, err)
			}
			return result, err
		},
	}
}

// Upgrade tests a rolling upgrade from one build of a service to the next, with rollbacks and under faults; see
// [simtest.Upgrade]. next must have a higher Version. Clients call all its operations that a replica would accept.
func Upgrade[Old, S any](t *testing.T, old *service.Service[Old], next *service.Service[S], o Options[S]) {
	t.Helper()
	callsOf(t, old, nil)
	calls := callsOf(t, next, o.Arguments)
	if err := checkSuccessor(mustOpen(t, old), mustOpen(t, next), calls.command); err != nil {
		t.Fatal(err)
	}
	spec := simtest.UpgradeSpec{
		Old: func() replica.StateMachine { return mustOpen(t, old) }, New: o.checking(t, next),
		Command:  calls.commandAt,
		Describe: machine.Describe, Config: simtest.Config{Seeds: uint64(o.Seeds)},
	}
	if len(calls.queries) > 0 {
		spec.Query = func(r *rand.Rand, _ uint32) []byte { return calls.query(r) }
	}
	simtest.Upgrade(t, spec)
}

// checkSuccessor checks that next has the commands of old and reads its snapshots, which a few seeds may not show. It
// closes both.
func checkSuccessor[Old, S any](old *machine.Machine[Old], next *machine.Machine[S], command func(*rand.Rand) []byte) (err error) {
	defer func() { err = errors.Join(err, old.Close(), next.Close()) }()
	for _, name := range slices.Sorted(maps.Keys(old.Definition.Ops)) {
		if op := next.Definition.Ops[name]; !old.Definition.Ops[name].Read && (op == nil || op.Read) {
			return fmt.Errorf("the new build lacks the command %q, which logs may contain", name)
		}
	}
	old.Apply(1, 0, old.UpgradeCommand(old.Supported, 1), nil)
	r := rand.New(rand.NewPCG(1, 1))
	for index := uint64(2); index < 100; index++ {
		if old.Apply(index, 0, command(r), nil); index%10 != 0 {
			continue
		}
		var saved bytes.Buffer
		snapshot := old.Snapshot()
		_, err := snapshot.WriteTo(&saved)
		if c, ok := snapshot.(io.Closer); ok {
			err = errors.Join(err, c.Close())
		}
		if err != nil {
			return err
		}
		if err := cmp.Or(next.Restore(&saved), next.Sync()); err != nil {
			return fmt.Errorf("the new build cannot restore the old build's snapshot: %w", err)
		}
	}
	return nil
}

// Start starts three replicas of a service in this process, without TLS or a token. It returns a client, and the
// replicas' HTTP addresses. The replicas listen on 127.0.0.1, and are closed when the test ends.
func Start[S any](t testing.TB, s *service.Service[S]) (c *service.Client, addresses []string) {
	t.Helper()
	var machines []replica.StateMachine
	var definition *machine.Definition[S]
	for range 3 {
		m, err := open(s, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = m.Close() }) // its directory is about to be removed
		machines, definition = append(machines, m), m.Definition
	}
	var serving sync.WaitGroup
	for _, running := range servertest.Start(t, machines...) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addresses = append(addresses, l.Addr().String())
		serving.Go(func() {
			if err := definition.Serve(t.Context(), running, l); err != nil {
				t.Error(err)
			}
		})
	}
	t.Cleanup(serving.Wait)
	c, err := service.NewClient(client.Config{Addresses: addresses})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, addresses
}

func open[S any](s *service.Service[S], dir string) (*machine.Machine[S], error) {
	opened, err := s.Machine(dir)
	if err != nil {
		return nil, err
	}
	m := opened.(*machine.Machine[S])
	m.Founded = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) // until a real replica stamps an entry
	return m, nil
}

// mustOpen returns an empty machine that does not resume, for a host that cannot give it the same directory again. It
// cannot end the test, but callsOf has already reported any mistake in the definition.
func mustOpen[S any](t *testing.T, s *service.Service[S]) *machine.Machine[S] {
	dir := ""
	if s.Open != nil {
		dir = t.TempDir()
	}
	m, err := open(s, dir)
	if err != nil {
		panic(err)
	}
	m.Volatile = true
	return m
}
