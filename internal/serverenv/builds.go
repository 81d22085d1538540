package serverenv

import "github.com/seaworthy-raft/seaworthy/core"

// AnnouncementBytesMax leaves most of a handshake to the server.
const AnnouncementBytesMax = 4 << 10

// Builds is what a running server knows about the programs of its cluster's members. The methods do not block, and are
// safe for concurrent use.
type Builds interface {
	// EachAnnouncement calls f for each other member, with the Env.Announcement of their latest handshake. That is empty
	// if this process has had no handshake with the member, or if the member has announced nothing.
	EachAnnouncement(f func(member core.ReplicaID, announcement string))
	// RevisionDue reports whether this replica would raise the library's revision if it were the leader.
	RevisionDue() bool
}

// BuildsOf returns the Builds of a *server.Server. Package server sets it, like EnvOf.
var BuildsOf func(server any) Builds
