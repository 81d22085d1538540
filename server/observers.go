package server

import (
	"context"
	"slices"
	"sync"
	"time"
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

// subscribe implements Server.Events.
func (o *observers) subscribe(ctx context.Context) <-chan Event {
	one := &observer{events: make(chan Event, eventsBuffered+1)}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		close(one.events)
		return one.events
	}
	o.all = append(o.all, one)
	context.AfterFunc(ctx, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if i := slices.Index(o.all, one); i >= 0 {
			o.all = slices.Delete(o.all, i, i+1)
			close(one.events)
		}
	})
	return one.events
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
