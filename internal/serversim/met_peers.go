package serversim

import (
	"context"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// hasMet reports whether the node's latest process has completed a handshake with a peer. Until then, it has no boot
// number by which to recognize an earlier start of that peer. The simulation keeps its own record, so that a replica
// that forgets a peer is not excused.
func (n *Node) hasMet(peer *Node) (met bool) {
	if p := n.latest(); p != nil {
		p.world.locked(func() { met = slices.Contains(p.met, peer.id) })
	}
	return met
}

func (r *Replica) noteMet(peer core.ReplicaID) {
	r.world.locked(func() {
		if !slices.Contains(r.met, peer) {
			r.met = append(r.met, peer)
		}
	})
}

// noteLinks records the handshakes that a status shows, whose events may have been missed.
func (r *Replica) noteLinks(links []server.LinkStatus) {
	for _, k := range links {
		if k.Build != "" {
			r.noteMet(k.Peer)
		}
	}
}

// allHaveMet returns nil if every member has met all others. Followers can serve without that.
func (c *Cluster) allHaveMet(ctx context.Context) error {
	members := c.Members()
	for _, n := range members {
		p := n.serving()
		if p == nil {
			return fmt.Errorf("%v is down", n)
		}
		st, err := p.Server.Status(ctx)
		if err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
		p.noteLinks(st.Links)

		for _, peer := range Without(members, n) {
			if !n.hasMet(peer) {
				return fmt.Errorf("%v has had no handshake with %v since its start", n, peer)
			}
		}
	}
	return nil
}
