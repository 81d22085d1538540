package groups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// groupSet is a group as a replicaSet.
type groupSet struct {
	f *fleet
	g *group
}

func (s groupSet) Members() []*node { return s.f.read(s.g).hosts }

func (s groupSet) ReplicaAt(n *node) *serversim.Replica {
	if m := s.f.running(s.f.host(n), s.g.name); m != nil && m.g == s.g && !s.f.read(s.g).void {
		return m.r
	}
	return nil
}

func (s groupSet) Converged(ctx context.Context) error {
	if !slices.Contains(s.f.live(), s.g) {
		return nil
	}
	return s.f.groupConverged(ctx, s.g)
}

func (s groupSet) Probe(ctx context.Context, r *serversim.Replica) error {
	return errors.Join(s.Fill(ctx, r, 0), s.f.query(ctx, s.f.hostIn(r.Process), s.g, server.Linearizable))
}

func (s groupSet) Fill(ctx context.Context, r *serversim.Replica, bytes int) error {
	return s.f.submit(ctx, s.f.hostIn(r.Process), s.g, bytes)
}

func (s groupSet) CheckSnapshot(index core.Index, snapshot io.Reader) error {
	got, err := readSequence(snapshot)
	if err != nil {
		return err
	}

	s.f.locked(func() {
		next, written := s.g.indexes[got.Writes+1]
		if !s.g.void && (!s.g.hasState(got) || s.g.indexes[got.Writes] > index || (written && next <= index)) {
			err = fmt.Errorf("it has the state %+v, which is not that of %v at that entry", got, s.g)
		}
	})
	return err
}

func (s groupSet) ExpectsAlarm(_ *serversim.Replica, e *server.Event) bool {
	g := s.f.read(s.g)
	return g.void || slices.Contains(g.corrupted, e.Replica) || (e.Kind == server.EventDisputed && len(g.corrupted) > 0)
}

func (s groupSet) ReportsProblem(ctx context.Context, r *serversim.Replica) bool {
	return slices.ContainsFunc(s.f.hostIn(r.Process).Status(ctx).Attention, func(p multiraft.Problem) bool {
		return p.Kind != "no_leader" && p.Kind != "member_down" // the loss of the others causes these
	})
}

// CallWrongly makes each call of the replica's host with an invalid name or address.
func (s groupSet) CallWrongly(r *serversim.Replica) {
	w, h := s.f.World, s.f.hostIn(r.Process)
	name := serversim.AnyOf(w, []string{"", "Upper", "../up", "nul", strings.Repeat("n", 65)})
	address := serversim.AnyOf(w, []string{"", strings.Repeat("a", confchange.AddressBytesMax+1)})
	own, backup := r.Process.Config.Address, strings.NewReader("")
	r.Bounded("invalid calls of a host", serversim.AttemptTimeout, func(ctx context.Context) {
		_, placementErr := h.Placement(ctx, address)
		for i, err := range []error{
			placementErr,
			h.Create(ctx, name, own),
			h.Create(ctx, "unused", own, address),
			h.Remove(ctx, name),
			h.RemoveGroup(ctx, name, 1),
			h.RemoveGroup(ctx, "unused", 0),
			h.DrainHost(ctx, 0),
			h.ReplaceGroup(ctx, "unused", 0, backup, own),
			h.Stop(ctx, name),
			h.Resume(ctx, name),
			h.Move(ctx, name, own, own),
			h.Move(ctx, "unused", own, address),
			h.Drain(ctx, own, address),
			h.Locate(ctx, own, address),
			h.Restore(ctx, name, backup, own),
			h.Replace(ctx, "unused", backup, own, address),
		} {
			if !errors.Is(err, multiraft.ErrInvalid) && !serversim.IsTransient(err) {
				w.Fail(plan.Refusals, fmt.Sprintf("%v has answered call %d, with the name %q or the address %.20q, with the error %v",
					r.Process, i, name, address, err))
			}
		}
	})
}
