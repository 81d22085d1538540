package serverenv

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// AnnouncementBytesMax leaves most of a handshake to the server.
const AnnouncementBytesMax = 4 << 10

// Builds is what a running server knows about the programs of its cluster's members. The methods are safe for concurrent
// use, and only Ask blocks.
type Builds interface {
	// Peers appends the other members to dst.
	Peers(dst []Peer) []Peer
	// Ask returns what Env.Answer of a peer makes of a question. It reports false if the peer is not connected with that
	// announcement, cannot answer or is too busy, or if ctx is done first.
	Ask(ctx context.Context, peer Peer, question []byte) (answer []byte, ok bool)
	// Distance returns the shortest recent round trip to a peer, or zero if it is unknown.
	Distance(peer Peer) time.Duration
	// IsQuorum reports whether this replica and the members for which with returns true are a quorum.
	IsQuorum(with func(core.ReplicaID) bool) bool
	// RevisionDue reports whether this replica would raise the library's revision if it were the leader.
	RevisionDue() bool
}

// Peer is another member of the cluster.
type Peer struct {
	ID core.ReplicaID
	// Met is set if this process has had a handshake with the member. Announcement is its Env.Announcement in the latest.
	Met          bool
	Announcement string
	Connected    bool
}

// BuildsOf returns the Builds of a *server.Server. Package server sets it, like EnvOf.
var BuildsOf func(server any) Builds
