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
	"math/rand/v2"
	"net"
	"reflect"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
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
	// Arguments replaces the random arguments of some operations. By default they are drawn by reflection. Most have
	// small values, or values from the state and from recent results, so that commands meet and find their IDs. One in
	// four is awkward: it has extreme numbers, odd strings or times, or empty, wide or deep structures. A type with
	// private fields, such as a decimal, gets what its Unmarshal method accepts of some common notations. The test logs
	// a warning for each field that it cannot draw.
	Arguments []Generator
	// Invariant, if not nil, returns an error if a state is invalid. It is called after each command.
	Invariant func(*S) error
	// Ignore lists the fields of S that are not replicated, such as caches; see simtest.Spec.
	Ignore []string
	// State, if not nil, returns what to compare instead of the S, for data that reflection cannot reach; see
	// simtest.Spec. Without it, only the Digest of a service.Durable is compared.
	State func(*S) any
	// Exact makes the seeds of the whole server repeat exactly under go test; see [servertest.Service.Exact]. Those of
	// the other simulation always do.
	Exact bool
	// AcceptTypes lists types that the test would otherwise report, because their JSON drops fields of an argument or a
	// result, may reveal a masked value, or restores an empty map in the state as nil. The report names the type.
	AcceptTypes []reflect.Type
	// AcceptRisks lists checks of [simtest.Machine] to leave out, such as "time-zone"; see simtest.Spec.
	AcceptRisks []string
}

// Simulate tests a service under faults, in both simulations.
//
// The subtest "server" runs the whole service, with its Setup and its client, in [servertest.Simulate]. It checks that
// states converge, that the cluster recovers from crashes, restores and membership changes, and that no goroutine leaks.
//
// The other subtests run the state in [simtest.Machine], in parallel and after Simulate has returned. They find commands
// that are not deterministic, queries and rejected commands that change the state, and snapshots that lose something.
// Commands get dates and random numbers from the seed, and their events are compared like replies. The test logs how
// much state it has compared, and how often each operation has succeeded.
//
// Simulate logs a warning for a type whose JSON seems to drop fields or to reveal a masked value; see [Options].AcceptTypes.
// It fails if such a field has lost data of a result, or of the arguments from a [Generator]. It also fails if no command
// succeeds in any seed, unless you have selected one seed.
//
// The warning rests on sample values, which may not be valid ones. It misses a marshaller that drops a private field, or drops
// a field only for values that the samples lack. It also misses a type inside an interface, one that cannot decode the dropped
// field from a plain JSON object, and a field that a result's own marshaller or the service's Codec omits.
func Simulate[S any](t *testing.T, s *service.Service[S], o Options[S]) {
	t.Helper()
	calls := callsOf(t, s, &o)
	calls.warn(t)
	calls.checkMarshallers(t)
	calls.requireSuccess(t)
	t.Run("server", func(t *testing.T) {
		whole := serverOf(t, calls)
		whole.Exact = o.Exact
		servertest.Simulate(t, cmp.Or(o.Seeds, 5), whole)
	})
	simulateReplicas(t, calls) // not in a subtest, where simtest would not find the caller's package
}

// snapshotAdvice is the cause of a wrong default snapshot, unless that is aliased pointers.
const snapshotAdvice = `The default snapshot keeps all plain data. It leaves out the fields that are tagged json:"-", ` +
	"and whatever a type's own MarshalJSON or MarshalText drops. Make the value plain data, or implement service.Snapshotter."

func simulateReplicas[S any](t *testing.T, calls *calls[S]) {
	s, o, tally := calls.service, calls.options, newTally(t, calls)
	spec := simtest.Spec[*observed[S]]{
		NextCommand: func(r *rand.Rand, m *observed[S], _ []simtest.Exchange) []byte {
			calls.evidence.drawn.Store(true)
			return calls.commandOrUpgrade(r, m)
		},
		Describe: machine.Describe, Ignore: o.Ignore, AcceptRisks: o.AcceptRisks,
		State:  func(m *observed[S]) any { return m.State },
		Config: simtest.Config{Seeds: uint64(o.Seeds)},
		Invariant: func(m *observed[S]) error {
			calls.warnOfNilMaps(m.state())
			if m.mistake != nil || o.Invariant == nil {
				return m.mistake
			}
			return o.Invariant(m.state())
		},
	}
	judged := func(m *machine.Machine) *observed[S] {
		alone := observeAlone[S](m)
		alone.record(calls)
		return alone.judged(tally)
	}
	if s.Open == nil {
		spec.New = func() *observed[S] { return judged(mustOpen(t, s)) }
	} else {
		spec.Open = func(dir string) (*observed[S], error) {
			m, err := open(s, dir)
			if err != nil {
				return nil, err
			}
			return judged(m), nil
		}
	}
	if o.State != nil {
		spec.State = func(m *observed[S]) any { return o.State(m.state()) }
	} else if s.Open != nil {
		spec.State = func(m *observed[S]) any { return m.Digest() }
		t.Log("not compared: the contents of the state, which is on disk, but only its Digest; set Options.State to read them")
	}
	if len(calls.queries) > 0 {
		spec.NextQuery = func(r *rand.Rand, m *observed[S], _ []simtest.Exchange) []byte { return calls.query(r, m) }
	}
	adapter := simtest.Adapter[*observed[S]]{Wrap: func(m *observed[S]) simtest.StateMachine { return m },
		SnapshotBody: machine.StateIn}
	if _, own := any(new(S)).(service.Snapshotter); !own {
		adapter.SnapshotAdvice = snapshotAdvice
	}
	simtest.Adapted(t, spec, adapter)
}

// checker returns a function that fails the test when the invariant is first broken.
func (o *Options[S]) checker(t *testing.T) func(*S) {
	var report sync.Once
	return func(state *S) {
		if o.Invariant == nil {
			return
		}
		if err := o.Invariant(state); err != nil {
			report.Do(func() { t.Errorf("the invariant is broken: %v", err) })
		}
	}
}

// A stock holds requests for the clients of the whole server. A state may only be read between its commands, so the
// replicas draw the requests in advance.
type stock[S any] struct {
	calls *calls[S]

	mu       sync.Mutex
	requests [8]request
	taken    int // since the last refill
	random   *rand.Rand
}

type request struct {
	input []byte
	read  bool
}

// refill replaces the requests that have been taken, or all of them.
func (s *stock[S]) refill(m *observed[S], all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if all {
		s.taken = len(s.requests)
	}
	for i := range min(s.taken, len(s.requests)) {
		names, read := s.calls.commands, len(s.calls.queries) > 0 && s.random.IntN(3) == 0
		if read {
			names = s.calls.queries
		}
		s.requests[i] = request{s.calls.call(s.random, m, names).Encode(), read}
	}
	s.taken = 0
}

// take returns a request. While no replica applies a command, the same ones are repeated.
func (s *stock[S]) take(r *rand.Rand) (input []byte, read bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.requests[s.taken%len(s.requests)]
	s.taken, s.random = s.taken+1, rand.New(rand.NewPCG(r.Uint64(), 0))
	return bytes.Clone(q.input), q.read
}

func serverOf[S any](t *testing.T, calls *calls[S]) servertest.Service {
	check, requests := calls.options.checker(t), &stock[S]{calls: calls, random: rand.New(rand.NewPCG(1, 1))}
	return servertest.Service{
		New: func() replica.StateMachine {
			m := observe[S](mustOpen(t, calls.service))
			m.record(calls)
			m.after = func() {
				check(m.state())
				requests.refill(m, false)
			}
			requests.refill(m, true)
			return m
		},
		Close:   func(m replica.StateMachine) { _ = m.(io.Closer).Close() }, // its directory is not used again
		Request: requests.take,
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

// Start starts three replicas of a service in this process, without TLS or a token. It returns a client, and the
// replicas' HTTP addresses. The replicas listen on 127.0.0.1, and are closed when the test ends.
func Start[S any](t testing.TB, s *service.Service[S]) (c *service.Client, addresses []string) {
	t.Helper()
	var machines []replica.StateMachine
	var definition *machine.Definition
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

func open[S any](s *service.Service[S], dir string) (*machine.Machine, error) {
	opened, err := s.Machine(dir)
	if err != nil {
		return nil, err
	}
	m := opened.(*machine.Machine)
	m.Founded = founded // until a real replica stamps an entry
	return m, nil
}

// mustOpen returns an empty machine that does not resume, for a host that cannot give it the same directory again. It
// cannot end the test, but callsOf has already reported any mistake in the definition.
func mustOpen[S any](t *testing.T, s *service.Service[S]) *machine.Machine {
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
