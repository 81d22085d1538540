package serversim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hosting"
	"github.com/seaworthy-raft/seaworthy/server"
)

// groupSet is a group as a replicaSet.
type groupSet struct {
	f *fleet
	g *group
}

func (s groupSet) members() []*node { return s.f.read(s.g).hosts }

func (s groupSet) replicaAt(n *node) (r *Replica) {
	h := n.host()
	if h == nil {
		return nil
	}
	running, err := s.f.replica(h, s.g)
	if err != nil {
		return nil
	}

	// A host does not announce that it has started a replica, so the handle is completed when it is first needed.
	var first bool
	s.f.locked(func() {
		r = h.replicas[hosting.EnvOf(running).Audit]
		first = r.Server == nil
		if first {
			r.Server = running
		}
	})
	if first {
		r.monitor()
	}
	return r
}

func (s groupSet) converged(ctx context.Context) error {
	if s.f.read(s.g).removing {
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
	var got sequenceState
	err := binary.Read(snapshot, binary.LittleEndian, &got)
	if err != nil {
		return err
	}

	s.f.locked(func() {
		next, written := s.g.indexes[got.Writes+1]
		if !s.g.hasState(got) || s.g.indexes[got.Writes] > index || written && next <= index {
			err = fmt.Errorf("it has the state %+v, which is not that of %v at that entry", got, s.g)
		}
	})
	return err
}

// newReplica returns the handle of a replica that a host is about to start, and has the replica audited. closed must be
// called once the host has closed it.
func (f *fleet) newReplica(h *host, g *group, c *server.Config) (r *Replica, closed func()) {
	r = &Replica{
		world:   f.World,
		process: h.p,
		set:     groupSet{f, g},
		name:    fmt.Sprintf("%v at %v", g, h.p),
		history: fmt.Sprint(g, " ", c.Cluster),
		config:  *c,
	}
	open, cancel := context.WithCancel(h.p.dead)
	r.open = open
	endAudit := r.audit(c)
	f.locked(func() { h.replicas[r.trail] = r })

	h.machines.Add(1)
	return r, func() {
		cancel()
		endAudit()
		h.machines.Add(-1)
	}
}
