package serversim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/audit"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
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
	digests []uint64        // of the state after each number of writes
	applied map[uint64]int  // the position of each write, from 1
	refused map[uint64]bool // the writes that must never be applied
}

// groupState is what fleet.read copies.
type groupState struct {
	hosts    []*node // where the operator has put it, in the order of their slots; replaced, never modified
	replicas [Slots]struct {
		ran, gone core.ReplicaID // the latest that has applied a write there, and the latest that its host has deleted
		opened    core.ReplicaID // the latest that was configured there
		paused    bool           // the operator is going to resume it
		stopped   bool           // Stop has succeeded
	}
	cluster     core.ClusterID // zero until it has a replica, or its restore has succeeded
	restored    *group         // takes its name, from the first call of Restore
	unstartable *node          // where its replica fails to start
	floor       int            // the highest position in any answer
	claimed     bool           // by a procedure
	moved       bool
	// removing is set before the first call of Remove, and removed after one has succeeded.
	removing, removed           bool
	stalled, halted, everHalted bool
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
			if h == nil {
				continue
			}
			f.Go(func() {
				_ = h.call("a request", 2*time.Second, func(ctx context.Context) error { // any error will do
					if levels := []server.Level{server.Linearizable, server.Lease}; kind < len(levels) {
						return f.query(ctx, h, g, levels[kind])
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
	f.locked(func() {
		g = cmp.Or(g.original, g)
		if g.cluster = cmp.Or(g.cluster, c.Cluster); g.cluster != c.Cluster {
			g = cmp.Or(g.restored, g) // it also stands for the attempts that were given up, to which no client writes
		}
	})
	if now := f.read(g); p.Alive() && now.cluster == c.Cluster {
		if r := now.replicas[p.Slot]; c.ID <= r.gone || c.ID < r.ran || r.stopped && c.ID == r.opened {
			f.Fail(plan.Forks, fmt.Sprintf("%v starts replica %d of %v, which was deleted or stopped there: %+v", p, c.ID, g, r))
		}
		if f.locked(func() { g.replicas[p.Slot].opened = c.ID }); now.unstartable == p.node {
			c.Storage = func(core.Configuration) (replica.Storage, error) {
				return nil, errors.New("the plan refuses this start")
			}
		}
	}
	// Each check of a promise recovers the log and the journal, so only a sample is checked.
	o := &observer{p: p, cluster: fmt.Sprint(name, " ", c.Cluster), id: c.ID, keeps: func(promise hardware.Promise) error {
		if promise.Vote == 0 && (promise.Entry.Index == 0 || f.IntN(16) != 0) {
			return nil
		}
		return p.system.KeepsJournaled(name, promise)
	}}
	m := &sequence{f: f, h: h, g: g, id: c.ID}
	m.trail = audit.NewTrail(o)
	hosting.EnvOf(c).Audit = m.trail
	h.machines.Add(1)
	c.Machine, c.SnapshotBytes, c.Limits, c.LeaseDriftPPM = m, f.Plan.SnapshotBytes, limits(f.Plan.Tight), ClockDriftPPM
	if c.CompareInterval = time.Second; f.Plan.Tight {
		c.Tick = 20 * time.Millisecond
	}
	return nil
}

// sequence is the state machine of a replica. It compares each of its states with the group's model.
type sequence struct {
	f     *fleet
	h     *host
	g     *group
	id    core.ReplicaID
	trail *audit.Trail

	writes, digest uint64
}

func (m *sequence) Apply(_, _ uint64, command, reply []byte) []byte {
	f, g, p := m.f, m.g, m.h.p
	for p.AwaitApply(); f.read(g).stalled && Sleep(p.dead, 100*time.Millisecond); {
	}
	id := binary.LittleEndian.Uint64(command)
	m.writes, m.digest = m.writes+1, digest.Word(m.digest, id)
	var property plan.Property
	f.locked(func() {
		switch {
		case m.writes < uint64(len(g.digests)):
		case g.applied[id] != 0:
			property = plan.ExactlyOnce
		case g.refused[id]:
			property = plan.TruthfulAnswers
		default:
			g.digests, g.applied[id] = append(g.digests, m.digest), int(m.writes)
		}
		if p.Alive() {
			g.replicas[p.Slot].ran = m.id
		}
	})
	if property != "" {
		f.Fail(property, fmt.Sprintf("%v applies write %d to %v, which was applied or refused before", p, id, g))
	}
	m.check()
	return m.Query(nil, reply)
}

func (m *sequence) check() {
	var agrees bool
	if m.f.locked(func() { agrees = m.writes < uint64(len(m.g.digests)) && m.g.digests[m.writes] == m.digest }); !agrees {
		m.f.Fail(plan.Agreement, fmt.Sprintf("the first %d writes to %v differ between %v and another replica", m.writes, m.g, m.h.p))
	}
}

func (m *sequence) Query(_, reply []byte) []byte {
	return binary.LittleEndian.AppendUint64(reply, m.writes)
}
func (m *sequence) Digest() uint64 { return m.digest }

// Snapshot returns the state, with enough noise for several chunks in a tight plan.
func (m *sequence) Snapshot() io.WriterTo {
	b := m.Query(nil, nil)
	for word := m.digest; len(b) < 10<<10; word = digest.Finish(word + 1) {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return snapshot(b)
}

type snapshot []byte

func (s snapshot) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(s).WriteTo(w) }

func (m *sequence) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err == nil {
		m.writes, m.digest = binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
		m.f.locked(func() {
			if g := m.g; len(g.digests) == 0 { // a restored group continues from its backup
				g.digests = slices.Clone(g.original.digests[:min(int(m.writes)+1, len(g.original.digests))])
			}
		})
		m.check()
	}
	return err
}

// Err implements replica.Fallible.
func (m *sequence) Err() error {
	if m.f.read(m.g).halted {
		return errors.New("the plan halts this group")
	}
	return nil
}

func (m *sequence) Close() error {
	m.h.machines.Add(-1)
	if err := m.trail.Unanswered(0); err != nil {
		m.trail.Broken(audit.OneAnswer, fmt.Sprintf("%v is closed, but %v", m.g, err))
	}
	return nil
}
