package server

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// This file lets the program around a replica ask those around its peers; see serverenv.Env.Answer.

// Peers implements serverenv.Builds.
func (b *builds) Peers(dst []serverenv.Peer) []serverenv.Peer {
	b.eachLink(func(id core.ReplicaID, k *transport.Link) {
		peer := serverenv.Peer{ID: id}
		if k != nil {
			last, met := k.LastBuild()
			peer.Announcement = last.Announcement
			peer.Met = met
			peer.Connected = k.Conn() != nil
		}
		dst = append(dst, peer)
	})
	return dst
}

// Ask implements serverenv.Builds.
func (b *builds) Ask(ctx context.Context, peer serverenv.Peer, question []byte) (answer []byte, ok bool) {
	c := b.peers.Link(peer.ID).Conn()
	if c == nil || c.Build.Announcement != peer.Announcement { // the peer has restarted since
		return nil, false
	}
	return c.Ask(ctx, question)
}

// Distance implements serverenv.Builds.
func (b *builds) Distance(peer serverenv.Peer) time.Duration { return b.peers.Link(peer.ID).Distance() }

// IsQuorum implements serverenv.Builds.
func (b *builds) IsQuorum(with func(core.ReplicaID) bool) bool {
	return b.published.membership().latest.Joint().Reached(func(id core.ReplicaID) uint64 {
		if id == b.id || with(id) {
			return 1
		}
		return 0
	}) > 0
}
