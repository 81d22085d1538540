//go:build progsim

package named

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
	"github.com/seaworthy-raft/seaworthy/server"
)

// TestSimulatedProgram adds, removes, wipes, moves and restarts names in any order, under faults. The oracle checks each
// change of the membership, and the hosts check each node. After the faults, drills check what must happen then.
func TestSimulatedProgram(t *testing.T) {
	progsim.Run(t, testsize.Pick(20, 200), func(w *progsim.World) {
		w.With("posix")
		s := newScenario(w)
		for _, h := range s.hosts {
			w.Machine(h.machine, h.main)
		}
		w.Repeat(2*time.Second, s.operate)
		w.Eventually("the drills pass", s.drills())
	})
}

// A scenario is what a seed has chosen.
type scenario struct {
	oracle
	// With joins, nodes have each other's addresses. Otherwise members add them, as in a program with gossip.
	joins, moves                  bool
	importer                      *host // or nil
	unreliable                    bool  // see unreliableConn
	changePause, snapshotInterval time.Duration
	ca                            *testca.Pair // nil without TLS
	certificates                  map[string]*testca.Pair

	named       []*host // those that are called as their machines are
	twin        *host   // has the name of another
	stranger    *host   // belongs to another cluster; or nil
	strangerDir string
	calm        bool // the faults have ended
}

func newScenario(w *progsim.World) *scenario {
	s := &scenario{oracle: oracle{World: w, replicas: map[core.ReplicaID]*replicaLife{}},
		joins: rand.N(3) > 0, certificates: map[string]*testca.Pair{},
		changePause: time.Second << rand.N(4), snapshotInterval: time.Duration(rand.N(2)) * 8 * time.Second}
	s.unreliable = rand.N(2) == 0
	s.moves = s.joins && rand.N(2) == 0
	s.history = []core.Configuration{{Voters: []core.ReplicaID{1}, Members: []core.Member{{ID: 1, Address: "a:7000 name=a"}}}}
	add := func(machine, name string, outsider bool) *host {
		h := &host{scenario: s, machine: machine, name: name, outsider: outsider, certified: machine, disk: new(disk), port: 7000}
		s.hosts = append(s.hosts, h)
		return h
	}

	for _, name := range []string{"a", "b", "c", "d"}[:3+rand.N(3)/2] {
		s.named = append(s.named, add(name, name, false))
	}
	s.named[0].bootstrap = true
	if rand.N(4) == 0 {
		s.importer = s.named[0]
	}
	if s.joins {
		allBootstrap := s.importer == nil && rand.N(2) == 0
		for _, h := range s.named {
			h.join = s.addresses(7000)
			h.bootstrap = h.bootstrap || allBootstrap
		}
	}

	// The twin joins the faults in some seeds, and the drills in all.
	s.twin = add("twin", "c", rand.N(3) > 0)
	s.twin.off = true
	s.twin.join = s.addresses(7000)

	if rand.N(4) == 0 {
		s.stranger = add("stranger", []string{"b", "x", "x"}[rand.N(3)], true)
		s.stranger.bootstrap = true
	}
	if rand.N(12) == 0 {
		s.ca = testca.New()
		impostor := add("impostor", "e", true)
		impostor.certified = "elsewhere"
		impostor.join = []string{"a:7000"}
	}
	return s
}

func (s *scenario) addresses(port int) (all []string) {
	for _, h := range s.named {
		all = append(all, fmt.Sprint(h.machine, ":", port))
	}
	return all
}

// logger puts the nodes' logs in the timeline if NAMED_LOGS is set. That slows a run down, and changes it.
func (s *scenario) logger(machine string) *slog.Logger {
	if os.Getenv("NAMED_LOGS") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, nil)).With("machine", machine)
}

// operate does one thing to a host.
func (s *scenario) operate(context.Context) error {
	if s.cluster == 0 || s.calm {
		return nil
	}

	h := s.named[rand.N(len(s.named))]
	switch rand.N(6) {
	case 0, 1, 2:
		if !s.keepsMajority(h.disk, "") {
			break
		}
		fmt.Println("wiping", h.machine)
		h.bootstrap = h.bootstrap && s.joins // without addresses, a node that is cut off cannot know of the cluster
		h.wipe()
		s.maybeMove(h)
	case 3:
		fmt.Println("restarting", h.machine)
		h.restart = true
		s.maybeMove(h)
	case 4:
		if !s.twin.outsider {
			s.twin.off = !s.twin.off
		}
	case 5:
		if s.strangerDir != "" {
			s.stranger.join = s.addresses(7000)
			s.stranger.restart = true
		}
	}
	return nil
}

func (s *scenario) maybeMove(h *host) {
	if !s.moves || rand.N(2) == 0 {
		return
	}
	h.port ^= 1
	for _, h := range append(s.named[:len(s.named):len(s.named)], s.twin) {
		h.join = slices.Concat(s.addresses(7000), s.addresses(7001))
	}
}

// useRegister reads or writes at this host.
func (h *host) useRegister(ctx context.Context) error {
	if h.run == nil {
		return server.ErrClosed
	}
	s, _, err := h.replica(ctx, h.run)
	if err != nil {
		return err
	}

	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	if rand.N(2) == 0 {
		return h.Call("register", linearizability.Register{}, call.Input(), func() ([]byte, error) {
			result, err := s.SubmitRead(ctx, nil, server.Linearizable)
			if err != nil {
				return nil, errors.Join(err, progsim.ErrRefused)
			}
			return linearizability.Found(string(result.Reply), len(result.Reply) > 0), nil
		})
	}
	call = linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: fmt.Sprint(rand.Int())}
	return h.Call("register", linearizability.Register{}, call.Input(), func() ([]byte, error) {
		result, err := s.Submit(ctx, []byte(call.A))
		if err != nil && !errors.Is(err, server.ErrUnknown) {
			return nil, errors.Join(err, progsim.ErrRefused)
		}
		h.acked = max(h.acked, result.Index)
		return linearizability.Done(true), err
	})
}

// changeMembers adds or removes a name at this host.
func (h *host) changeMembers(ctx context.Context) error {
	target := h.hosts[rand.N(len(h.hosts))]
	switch {
	case h.run == nil || h.calm || target.off:
		return nil
	case rand.N(10) == 0:
		return h.add(ctx, h.run, "misnamed", target)
	case rand.N(4) > 0:
		return h.add(ctx, h.run, target.name, target)
	case h.keepsMajority(nil, target.name):
		return h.remove(ctx, h.run, target.name)
	}
	return nil
}

func (h *host) add(ctx context.Context, r *run, name string, target *host) error {
	if target == h.stranger && h.strangerDir == "" { // until it has a cluster, any may have it
		return nil
	}
	position := len(h.history) - 1
	p := h.allow(permitAdd, name, h)
	err := r.Add(ctx, name, target.address())
	h.end(p)
	fmt.Printf("add %s at %s: %v\n", name, target.address(), err)

	votes := func(c *core.Configuration) bool {
		id := holder(c, name)
		return c.Votes(id) && h.hostOf(c.Member(id)) == target
	}
	if err == nil && !h.since(position, votes) {
		h.Failf("Add", "adding %s at %s has succeeded, but it has not been a voter during the call", name, target.machine)
	}
	if errors.Is(err, ErrNameTaken) && !h.isContested(name) && !h.calm {
		h.Failf("Add", "only one node is called %s, but: %v", name, err)
	}
	h.checkOutcome(p, err)
	return err
}

func (h *host) remove(ctx context.Context, r *run, name string) error {
	position := len(h.history) - 1
	p := h.allow(permitRemove, name, h)
	err := r.Remove(ctx, name)
	h.end(p)
	fmt.Printf("remove %s: %v\n", name, err)

	if err == nil && !h.since(position, func(c *core.Configuration) bool { return holder(c, name) == 0 }) {
		h.Failf("Remove", "removing %s has succeeded, but it has been a member throughout the call", name)
	}
	h.checkOutcome(p, err)
	return err
}

// checkOutcome demands that an error says whether the call may take effect, and withdraws the permit if it may not.
func (h *host) checkOutcome(p *permit, err error) {
	switch {
	case errors.Is(err, server.ErrNotLeader), errors.Is(err, server.ErrClosed):
		p.until = -1
	case err != nil && !isRefusal(err) && !errors.Is(err, server.ErrUnknown):
		h.Failf("Outcome", "a change of %s has failed without saying whether it may take effect: %v", p.name, err)
	}
}
