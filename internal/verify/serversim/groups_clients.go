package serversim

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// group is the model of a group. Its state is the sequence of its writes, and every reply is a position in that.
type group struct {
	name     string
	founders []*node
	original *group // whose backup it was restored from, or nil
	// The world's lock guards the following fields.
	groupState
	digests []uint64              // of the state after each number of writes
	applied map[uint64]int        // the position of each write, from 1
	indexes map[uint64]core.Index // of the write at each position
	refused map[uint64]bool       // the writes that must never be applied
}

// groupState is what fleet.read copies.
type groupState struct {
	hosts    []*node // where the operator has put it, in the order of their slots; replaced, never modified
	replicas [Slots]struct {
		ran, gone core.ReplicaID // the latest that has applied a write there, and the latest that its host has deleted
		opened    core.ReplicaID // the latest that was configured there
		wiped     bool           // its host has lost a disk since
		paused    bool           // the operator is going to resume it
		stopped   bool           // Stop has succeeded
	}
	cluster     core.ClusterID // zero until it has a replica, or its restore has succeeded
	restored    *group         // takes its name, from the first call of Restore
	unstartable *node          // where its replica fails to start
	floor       int            // the highest position in any answer
	claimed     bool           // by a procedure
	moved       bool
	pinned      bool // see fleet.pin
	forbidden   bool // the hosts set ForbidFounding
	// removing is set before the first call of Remove, and removed after one has succeeded.
	removing, removed           bool
	stalled, halted, everHalted bool
}

func newGroup(founders []*node) *group {
	return &group{
		founders: founders,
		applied:  map[uint64]int{},
		indexes:  map[uint64]core.Index{},
		refused:  map[uint64]bool{},
	}
}

func (g *group) String() string { return g.name }

func (f *fleet) read(g *group) (s groupState) {
	f.locked(func() { s = g.groupState })
	return s
}

func (f *fleet) all() (groups []*group) {
	f.locked(func() { groups = slices.Clone(f.groups) })
	return groups
}

func (f *fleet) live() []*group {
	return slices.DeleteFunc(f.all(), func(g *group) bool { return f.read(g).removing })
}

// named returns a group, or nil.
func (f *fleet) named(name string) *group {
	all := f.all()
	if i := slices.IndexFunc(all, func(g *group) bool { return g.name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// sendRequests writes to the groups in turn and to several at once, because a single busy log bypasses the journal.
func (f *fleet) sendRequests(ctx context.Context) {
	r := f.NewRandom()
	for turn := 0; Sleep(ctx, f.Pause(r)); {
		for range 1 + r.IntN(4) {
			all := f.all()
			turn++
			g, h, kind, size := all[turn%len(all)], f.nodes[r.IntN(len(f.nodes))].host(), r.IntN(8), r.IntN(1<<r.IntN(13))
			if h == nil || f.Idle() {
				continue
			}
			f.Go(func() {
				_ = h.call("a request", 2*time.Second, func(ctx context.Context) error { // any error will do
					if levels := []server.Level{server.Linearizable, server.Lease}; kind < len(levels) || f.ReadOnly() {
						return f.query(ctx, h, g, levels[kind%len(levels)])
					}
					return f.submit(ctx, h, g, size)
				})
			})
		}
	}
}

// call calls do as a part of the host's process. An answer counts only if the process outlives it.
func (h *host) call(what string, timeout time.Duration, do func(context.Context) error) (err error) {
	defer h.p.enter()()
	if h.p.Bounded(what, timeout, func(ctx context.Context) { err = do(ctx) }); !h.p.Alive() {
		return fmt.Errorf("%v has died", h.p)
	}
	return err
}

// probe returns nil once it has written and read through one of a group's hosts.
func (f *fleet) probe(ctx context.Context, g *group) error {
	hosts := f.read(g).hosts
	h := hosts[f.IntN(len(hosts))].host()
	if h == nil {
		return fmt.Errorf("a host of %v is down", g)
	}
	if err := errors.Join(f.submit(ctx, h, g, 0), f.query(ctx, h, g, server.Linearizable)); err != nil {
		return fmt.Errorf("%v at %v: %w", g, h.p, err)
	}
	return nil
}

// replica returns the host's replica of g, and not that of another group with its name.
func (f *fleet) replica(h *host, g *group) (*server.Server, error) {
	s, err := h.Group(g.name)
	if err == nil && s.Cluster() != f.read(g).cluster {
		return nil, fmt.Errorf("%v has another group with the name %v", h.p, g)
	}
	return s, err
}

// submit sends a unique write with that much padding, and checks the answer.
func (f *fleet) submit(ctx context.Context, h *host, g *group, padding int) error {
	s, err := f.replica(h, g)
	if err != nil {
		return err
	}
	var id uint64
	f.locked(func() { f.requests.Operations++; id = uint64(f.requests.Operations) })
	before := f.read(g)
	result, err := s.Submit(ctx, append(binary.LittleEndian.AppendUint64(nil, id), make([]byte, padding)...))
	unknown := errors.Is(err, server.ErrUnknown) || !h.p.Alive()
	var position int
	f.locked(func() {
		if position, g.refused[id] = g.applied[id], err != nil && !unknown; unknown {
			f.requests.Unknown++
		}
	})
	switch {
	case unknown:
	case err != nil && position != 0, err == nil && positionIn(result.Reply) != position:
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("write %d is at position %d of %v, and %v answers %x, %v", id, position, g, h.p, result.Reply, err))
	case err == nil && before.removed:
		f.Fail(plan.Forks, fmt.Sprintf("%v has acknowledged a write to %v that began after its removal had succeeded", h.p, g))
	case err == nil:
		f.answered(h, g, position, before.floor+1)
	}
	return err
}

func (f *fleet) query(ctx context.Context, h *host, g *group, level server.Level) error {
	s, err := f.replica(h, g)
	if err != nil {
		return err
	}
	f.locked(func() { f.requests.Operations++ })
	floor := f.read(g).floor
	result, err := s.Read(ctx, nil, level)
	if err == nil && h.p.Alive() {
		f.answered(h, g, positionIn(result.Reply), floor)
	}
	return err
}

// answered checks that an answer follows all that had been given when its request began.
func (f *fleet) answered(h *host, g *group, position, least int) {
	if f.locked(func() { g.floor = max(g.floor, position); f.requests.Acknowledged++ }); position < least {
		f.Fail(plan.Linearizability, fmt.Sprintf("%v answers from position %d of %v, and earlier answers require %d", h.p, position, g, least))
	}
}

func positionIn(reply []byte) int {
	if len(reply) != 8 {
		return -1
	}
	return int(binary.LittleEndian.Uint64(reply))
}

// configure is multiraft.Config.Configure.
func (f *fleet) configure(h *host, name string, c *server.Config) error {
	p, g := h.p, f.named(name)
	if g == nil {
		f.Fail(plan.Refusals, fmt.Sprintf("%v starts a replica of %q, which nobody has created", p, name))
		return errors.New("no such group")
	}
	c.ForbidFounding = f.read(g).forbidden
	founds := len(c.Founding) > 0
	if g = f.incarnation(g, c); g == nil {
		f.Fail(plan.Forks, fmt.Sprintf("%v founds a second group %q", p, name))
		return errors.New("no such group")
	}
	if now := f.read(g); p.Alive() && now.cluster == c.Cluster && !(founds && c.ForbidFounding) {
		if r := now.replicas[p.Slot]; c.ID <= r.gone || c.ID < r.ran || r.stopped && c.ID == r.opened {
			f.Fail(plan.Forks, fmt.Sprintf("%v starts replica %d of %v, which was deleted or stopped there: %+v", p, c.ID, g, r))
		}
		if f.locked(func() { g.replicas[p.Slot].opened = c.ID }); now.unstartable == p.node {
			c.Storage = func(core.Configuration) (replica.Storage, error) {
				return nil, errors.New("the plan refuses this start")
			}
		}
	}

	c.SnapshotBytes = f.Plan.SnapshotBytes
	c.Limits = limits(f.Plan.Tight)
	c.LeaseDriftPPM = ClockDriftPPM
	c.CompareInterval = time.Second
	if f.Plan.Tight {
		c.Tick = 20 * time.Millisecond
	}

	m := &sequence{f: f, g: g}
	m.r, m.closed = f.newReplica(h, g, c)
	c.Machine = m
	return m.load()
}

// incarnation returns the model of a replica that is about to start under the name of latest, or nil if there must be none.
func (f *fleet) incarnation(latest *group, c *server.Config) (g *group) {
	f.locked(func() {
		switch g = f.incarnations[c.Cluster]; {
		case g != nil:
		case latest.cluster == 0:
			g = latest
			g.cluster = c.Cluster
		case len(c.Founding) == 0: // it also stands for the restores that were given up, to which no client writes
			g = cmp.Or(latest.restored, latest)
		}
		f.incarnations[c.Cluster] = g
	})
	return g
}
