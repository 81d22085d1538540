package groups

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// sendRequests writes to the groups in turn and to several at once, because a single busy log bypasses the journal.
func (f *fleet) sendRequests(ctx context.Context) {
	r := f.NewRandom()
	for turn := 0; sleep(ctx, f.Pause(r)); {
		for range 1 + r.IntN(4) {
			names := f.allNames()
			turn++
			h := f.host(f.nodes[r.IntN(len(f.nodes))])
			kind, size := r.IntN(8), r.IntN(1<<r.IntN(13))
			m := f.running(h, names[turn%len(names)]) // of any incarnation
			if m == nil || f.Idle() {
				continue
			}

			g := m.g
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
	defer h.p.Enter()()
	h.p.Bounded(what, timeout, func(ctx context.Context) { err = do(ctx) })
	if !h.p.Alive() {
		return fmt.Errorf("%v has died", h.p)
	}
	return err
}

// probe returns nil once it has written and read through one of a group's hosts.
func (f *fleet) probe(ctx context.Context, g *group) error {
	hosts := f.read(g).hosts
	h := f.host(hosts[f.IntN(len(hosts))])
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
	if m := f.running(h, g.name); m != nil && m.g == g {
		return m.r.Server, nil
	}
	_, err := h.Group(g.name.text)
	return nil, cmp.Or(err, fmt.Errorf("%v has another group than %v", h.p, g))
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
	calls := f.readName(g.name).calls
	command := append(binary.LittleEndian.AppendUint64(nil, id), make([]byte, padding)...)
	result, err := s.Submit(ctx, command)
	audit.Overwrite(command)
	unknown := errors.Is(err, server.ErrUnknown) || (err == nil && !h.p.Alive())
	var position int
	f.locked(func() {
		position, g.refused[id] = g.applied[id], err != nil && !unknown
		if unknown {
			f.requests.Unknown++
		}
	})
	switch {
	case unknown, f.read(g).void:
	case err != nil && position != 0, err == nil && positionIn(result.Reply) != position:
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("write %d is at position %d of %v, and %v answers %x, %v", id, position, g, h.p, result.Reply, err))
	case err == nil && before.removed:
		f.Fail(plan.Forks, fmt.Sprintf("%v has acknowledged a write to %v that began after its removal had succeeded", h.p, g))
	case err == nil:
		f.answered(h, g, position, before.floor+1)
		f.locked(func() { g.late = g.late || (calls == 0 && g.name.calls == 0) })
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
	if err == nil && h.p.Alive() && !f.read(g).void {
		f.answered(h, g, positionIn(result.Reply), floor)
	}
	return err
}

// answered checks that an answer follows all that had been given when its request began.
func (f *fleet) answered(h *host, g *group, position, least int) {
	f.locked(func() { g.floor = max(g.floor, position); f.requests.Acknowledged++ })
	if position < least {
		f.Fail(plan.Linearizability, fmt.Sprintf("%v answers from position %d of %v, and earlier answers require %d", h.p, position, g, least))
	}
}

func positionIn(reply []byte) int {
	if len(reply) != 8 {
		return -1
	}
	return int(binary.LittleEndian.Uint64(reply))
}
