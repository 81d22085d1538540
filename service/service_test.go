package service

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/web"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

type halfSnapshotter struct{}

func (*halfSnapshotter) Snapshot() io.WriterTo { return nil }

func checkOf[S any]() error { return (&Service[S]{Name: "test"}).untyped().check() }

// A definition that would lose data or diverge is refused before it runs, with the place and the remedy.
func TestMistakesInADefinition(t *testing.T) {
	type job struct{ owner string }
	type tree struct{ Children []*tree }
	withOp := func(change func(*Service[int])) error {
		s := &Service[int]{Name: "test"}
		change(s)
		return s.untyped().check()
	}
	for want, err := range map[string]error{
		".Value is an interface":        checkOf[struct{ Value []any }](),
		".Done is a chan":               checkOf[struct{ Done chan int }](),
		".ByJob has keys with pointers": checkOf[struct{ ByJob map[*job]int }](),
		".once is a sync.Once":          checkOf[struct{ once sync.Once }](),
		"Snapshot, Restore and Digest":  checkOf[halfSnapshotter](),
		"must be a letter":              withOp(func(s *Service[int]) { s.Name = "my queue" }),
		"Open needs a Durable":          withOp(func(s *Service[int]) { s.Open = func(string) (*int, error) { return nil, nil } }),
		"so raise Version":              withOp(func(s *Service[int]) { Query(s, "q", func(*int, int) (int, error) { return 0, nil }).Since(2) }),
		"by value":                      withOp(func(s *Service[int]) { Query(s, "q", func(*int, *int) (int, error) { return 0, nil }) }),
		"q: service.job.owner":          withOp(func(s *Service[int]) { Query(s, "q", func(*int, int) (job, error) { return job{"me"}, nil }) }),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := checkOf[struct {
		sync.Mutex
		Jobs  map[[2]int]job `json:",omitempty"`
		Tree  tree
		At    map[time.Time]time.Time
		Big   big.Int
		Raw   json.RawMessage
		Cache *job `json:"-"`
	}](); err != nil {
		t.Error(err)
	}
}

// counterModel accepts a history in which each increment has returned the next number.
type counterModel struct{}

func (counterModel) Init() any { return 0 }

func (counterModel) Step(state any, input, output []byte) (any, bool, error) {
	n := state.(int)
	if machine.Describe(input) == "increment" {
		n++
	}
	return n, output == nil || strings.TrimSpace(string(output)) == strconv.Itoa(n), nil
}

// Through crashes, partitions and lost responses, the client and the sessions apply each command exactly once.
func TestExactlyOnceUnderFaults(t *testing.T) {
	s := &Service[int]{Name: "counter"}
	Command(s, "increment", func(n *int, _ Entry, _ struct{}) (int, error) { *n++; return *n, nil })
	Query(s, "get", func(n *int, _ struct{}) (int, error) { return *n, nil })
	servertest.Simulate(t, testsize.Scale(1, 4, 40), servertest.Service{
		Model: counterModel{},
		New: func() replica.StateMachine {
			m, _ := s.Machine("")
			return m
		},
		Request: func(r *rand.Rand) ([]byte, bool) {
			name := []string{"get", "increment", "increment"}[r.IntN(3)]
			return (&machine.Call{Name: name}).Encode(), name == "get"
		},
		Serve: func(ctx context.Context, running *server.Server, l net.Listener) {
			_ = s.untyped().serve(ctx, running, l)
		},
		Call: func(ctx context.Context, network servertest.Network, input []byte, read bool) ([]byte, error) {
			call, _ := machine.DecodeCall(input)
			result, err := callOnce(ctx, failover.Config{Addresses: network.Addresses, Dial: network.Dial}, call, read)
			if errors.Is(err, ErrUnknown) {
				err = server.ErrUnknown
			}
			return result, err
		},
	})
}

// scripted is a transport whose attempts fail as told.
type scripted struct {
	local
	errs []error
}

func (s *scripted) register(context.Context) (uint64, error) { return 1, nil }

func (s *scripted) send(ctx context.Context, _ *machine.Call, _ server.Level) ([]byte, bool, bool, error) {
	repeated, uncertain, err := retry(ctx, func() (err error) {
		err, s.errs = s.errs[0], s.errs[1:]
		return err
	})
	return nil, repeated, uncertain, err
}

// An error says that a command had no effect only if that is true of every attempt.
func TestOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		attempts        []error
		failed, unknown bool
	}{
		"a lost reply":                {[]error{server.ErrUnknown, nil}, false, false},
		"an idle session has expired": {[]error{node.SessionUnknown(), nil}, false, false},
		"expired after a lost reply":  {[]error{server.ErrUnknown, node.SessionUnknown()}, true, true},
		"rejected after a lost reply": {[]error{server.ErrUnknown, (&Rejection{Message: "no"}).response()}, true, false},
		"stopped after a lost reply":  {[]error{server.ErrUnknown, server.ErrClosed}, true, true},
		"stopped after a refusal":     {[]error{server.ErrBusy, server.ErrClosed}, true, false},
	} {
		_, err := (&Client{transport: &scripted{errs: c.attempts}}).call(t.Context(), "op", false, nil)
		if (err != nil) != c.failed || errors.Is(err, ErrUnknown) != c.unknown {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A command that the leader's build lacks has had no effect only if this build has refused it too.
func TestLeaderLacksACommand(t *testing.T) {
	for since, applied := range map[uint32]string{0: "unknown", 2: "unknown", 3: "no"} {
		if _, err := resultOf("wipe", &machine.Op{Since: since}, []byte("?2")); node.ErrorOf(err).Applied != applied {
			t.Errorf("since version %d: %+v", since, node.ErrorOf(err))
		}
	}
}

// A command that is not in effect stays out of the log, so it does not halt a build between the cluster's and its own.
func TestEarlyCommandIsNotLogged(t *testing.T) {
	var machines []replica.StateMachine
	builds := []*Service[int]{{Name: "s", Version: 1}, {Name: "s", Version: 2}, {Name: "s", Version: 3}}
	Command(builds[2], "new", func(*int, Entry, int) (int, error) { return 0, nil }).Since(3)
	for _, s := range builds {
		m, err := s.Machine("")
		if err != nil {
			t.Fatal(err)
		}
		machines = append(machines, m)
	}
	servers := servertest.Start(t, machines...)
	replicas := make([]*Replica, len(servers))
	for i, s := range servers {
		r, err := builds[i].untyped().newReplica(s, node.Options{}, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.node.Close()
		replicas[i] = r
	}
	_, err := replicas[2].execute(t.Context(), &machine.Call{Name: "new", Argument: []byte("1")}, 0, new(node.Share))
	if err == nil || !strings.Contains(err.Error(), "needs version 3") {
		t.Errorf("the call returns %v", err)
	}
	if err := replicas[1].node.Barrier(t.Context()); err != nil {
		t.Errorf("the build of version 2: %v", err)
	}
}

func TestNewQueryFindsAnUpgradedReplica(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		web.WriteError(w, node.NewError("not_found", "there is no such query"))
	}))
	defer old.Close()
	upgraded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "7") }))
	defer upgraded.Close()
	for want, second := range map[string]*httptest.Server{"7": upgraded, "": old} {
		config := failover.Config{Addresses: []string{old.Listener.Addr().String(), second.Listener.Addr().String()}}
		if got, err := callOnce(t.Context(), config, machine.Call{Name: "new"}, true); string(got) != want || (err == nil) == (want == "") {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
}

type stuck struct{}

func (*stuck) Due() (time.Duration, bool) { return time.Second, true }
func (*stuck) Fire(Entry)                 {}

// A timer that stays due is reported once, and is not proposed again at once.
func TestStalledTimer(t *testing.T) {
	var log strings.Builder
	m, err := (&Service[stuck]{Name: "stuck"}).untyped().machine("", defaultTick, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for index, before := uint64(1), uint64(0); index <= 3; index++ {
		at, command := m.(replica.Timed).Due()
		if at < before+100 {
			t.Errorf("due at tick %d, after firing at %d", at, before)
		}
		m.Apply(index, at, command, nil)
		before = at
	}
	if strings.Count(log.String(), "left something due") != 1 {
		t.Error(&log)
	}
}

func TestRejectionMatchesWrappedErrors(t *testing.T) {
	taken := errors.New("taken")
	for message, want := range map[string]bool{"taken": true, "taken: 7": true, "seat 7: taken": true,
		"seat 7: taken: try 8": true, "not taken": false, "seat 7: taken back": false} {
		if got := errors.Is(&Rejection{Message: message}, taken); got != want {
			t.Errorf("%q matches: %v", message, got)
		}
	}
}
