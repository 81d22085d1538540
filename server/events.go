package server

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Event is a change that a replica has observed, such as a new leader or a lost connection.
type Event struct {
	Time time.Time `json:"time"`
	Kind EventKind `json:"kind"`
	// Replica is the replica that the event concerns, or zero.
	Replica core.ReplicaID `json:"replica,omitempty"`
	Term    core.Term      `json:"term,omitempty"`
	// Index is the log entry that the event concerns, or zero.
	Index core.Index `json:"index,omitempty"`
	// Lost is the number of events dropped just before this one, because the subscriber was too slow.
	Lost uint64 `json:"lost,omitempty"`
}

// EventKind is the type of an [Event]. Besides the constants below, it can be the name of any [core.EventKind], such as
// "entries missing".
type EventKind string

const (
	EventLeader       EventKind = "leader"       // Replica is the new leader; zero if none is known
	EventMembers      EventKind = "members"      // the entry at Index has changed the membership
	EventSnapshot     EventKind = "snapshot"     // a snapshot up to Index is durable on this replica
	EventConnected    EventKind = "connected"    // the connection to Replica is up
	EventDisconnected EventKind = "disconnected" // the connection to Replica is down
	EventDiverged     EventKind = "diverged"     // the state of Replica differs from the majority's at Index
	EventDisputed     EventKind = "disputed"     // Replica differs from this one at Index, and there is no majority
	EventDamaged      EventKind = "damaged"      // this replica's state contradicts its digest; see replica.Scrubber
	EventAgreed       EventKind = "agreed"       // the state of Replica agrees again at Index
	EventLost         EventKind = "lost"         // the subscriber's channel was full; see Server.Events
)

// Events subscribes to the replica's events. The channel is closed when ctx is done or the server is closed.
//
// The replica never blocks on a subscriber. The channel buffers 64 events. Further ones are dropped: an [EventLost] takes
// the place of the first, and the Lost field of the next event counts the others. Events report only the changes after the
// call, so use [Server.Leadership] to learn whether this replica leads.
func (s *Server) Events(ctx context.Context) <-chan Event { return s.observers.subscribe(ctx) }
