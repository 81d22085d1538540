package server

import (
	"context"
	"slices"
	"sync"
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

const (
	// eventsBuffered is the number of events that a subscriber's channel holds besides an EventLost, and eventsKept the
	// number that Status returns.
	eventsBuffered = 64
	eventsKept     = 16
)

// observers are the subscribers to events.
type observers struct {
	mu     sync.Mutex
	all    []*observer
	latest []Event
	closed bool
}

type observer struct {
	events chan Event
	lost   uint64 // dropped events that no Lost field has counted yet
	warned bool   // the last event sent was an EventLost
}

// send delivers or drops an event. The caller holds the lock, so the channel can only get emptier meanwhile.
func (o *observer) send(e Event) {
	switch {
	case len(o.events) < eventsBuffered:
		e.Lost = o.lost
		o.events <- e
		o.lost = 0
		o.warned = false
	case !o.warned:
		o.events <- Event{Time: e.Time, Kind: EventLost, Lost: 1}
		o.warned = true
	default: // the subscriber has yet to read the EventLost
		o.lost++
	}
}

// Events subscribes to the replica's events. The channel is closed when ctx is done or the server is closed.
//
// The replica never blocks on a subscriber. The channel buffers 64 events. Further ones are dropped: an [EventLost] takes
// the place of the first, and the Lost field of the next event counts the others. Events report only the changes after the
// call, so use [Server.Leadership] to learn whether this replica leads.
func (s *Server) Events(ctx context.Context) <-chan Event {
	o := &observer{events: make(chan Event, eventsBuffered+1)}
	e := &s.observers
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		close(o.events)
		return o.events
	}
	e.all = append(e.all, o)
	context.AfterFunc(ctx, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if i := slices.Index(e.all, o); i >= 0 {
			e.all = slices.Delete(e.all, i, i+1)
			close(o.events)
		}
	})
	return o.events
}

func (o *observers) emit(e Event) {
	e.Time = time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.latest) == eventsKept {
		o.latest = slices.Delete(o.latest, 0, 1)
	}
	o.latest = append(o.latest, e)
	for _, one := range o.all {
		one.send(e)
	}
}

// recent returns the latest events, newest first.
func (o *observers) recent() []Event {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := slices.Clone(o.latest)
	slices.Reverse(list)
	return list
}

func (o *observers) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	for _, one := range o.all {
		close(one.events)
	}
	o.all = nil
}
