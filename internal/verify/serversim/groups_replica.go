package serversim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// groupSet is a group as a replicaSet.
type groupSet struct {
	f *fleet
	g *group
}

func (s groupSet) members() []*node { return s.f.read(s.g).hosts }

func (s groupSet) replicaAt(n *node) *Replica {
	if m := s.f.running(n.host(), s.g.name); m != nil && m.g == s.g && !s.f.read(s.g).void {
		return m.r
	}
	return nil
}

func (s groupSet) converged(ctx context.Context) error {
	if !slices.Contains(s.f.live(), s.g) {
		return nil
	}
	return s.f.groupConverged(ctx, s.g)
}

func (s groupSet) probe(ctx context.Context, r *Replica) error {
	return errors.Join(s.fill(ctx, r, 0), s.f.query(ctx, r.process.host.Load(), s.g, server.Linearizable))
}

func (s groupSet) fill(ctx context.Context, r *Replica, bytes int) error {
	return s.f.submit(ctx, r.process.host.Load(), s.g, bytes)
}

func (s groupSet) checkSnapshot(index core.Index, snapshot io.Reader) error {
	got, err := readSequence(snapshot)
	if err != nil {
		return err
	}

	s.f.locked(func() {
		next, written := s.g.indexes[got.Writes+1]
		if !s.g.void && (!s.g.hasState(got) || s.g.indexes[got.Writes] > index || written && next <= index) {
			err = fmt.Errorf("it has the state %+v, which is not that of %v at that entry", got, s.g)
		}
	})
	return err
}

func (s groupSet) expectsAlarm(_ *Replica, e *server.Event) bool {
	g := s.f.read(s.g)
	return g.void || slices.Contains(g.corrupted, e.Replica) || e.Kind == server.EventDisputed && len(g.corrupted) > 0
}
