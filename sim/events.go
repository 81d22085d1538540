package sim

import (
	"cmp"
	"slices"
)

// An eventKind says what an event does. Kinds below eventWake are addressed to a host: they are dropped if its process
// is down, and queued while it is paused.
type eventKind uint8

const (
	eventTick         eventKind = iota // the host's clock ticks
	eventPacket                        // a packet arrives
	eventDisk                          // the sync in flight completes
	eventTask                          // the state machine finishes its first task
	eventSave                          // the oldest snapshot save finishes
	eventBatch                         // the batched proposals go to the replica
	eventAdmin                         // an administrative request arrives
	eventSnapshot                      // the replica is asked for a snapshot
	eventWantSnapshot                  // a replica gets a request for a snapshot, which stands until it is met

	eventHostDriver // the first of the kinds that fault drivers address to a host
)

const (
	eventWake  eventKind = 16 + iota // a client takes its next action
	eventReply                       // a packet arrives at a client
	eventCut                         // a client learns that its connection was cut
	eventSweep                       // clients that have waited too long time out
	eventStart                       // a replica that is down starts

	eventDriver // the first of the other kinds that belong to fault drivers

	eventKinds = 40
)

// An event is something scheduled to happen. The meaning of arg depends on the kind: it is the slot of a packet or a
// fault, or the incarnation of the process that scheduled the event.
type event struct {
	at   uint64 // nanoseconds
	seq  uint64 // events with the same time happen in the order in which they were scheduled
	arg  uint32
	kind eventKind
	who  uint8 // replica or client
}

func (e *event) earlier(o *event) bool {
	return e.at < o.at || (e.at == o.at && e.seq < o.seq)
}

// A queue holds the future events. Usually there are few, and a new one belongs near the front, so the next events are
// kept in a sorted slice, where an insertion takes a few moves. Later events are kept in a heap, so that a large number
// of them stays cheap.
type queue struct {
	near []event // sorted with the next event last; none is later than any event in far
	far  []event // a 4-ary heap; empty if near is empty
	seq  uint64
}

const nearMax = 64

func (q *queue) push(at uint64, kind eventKind, who uint8, arg uint32) {
	q.seq++
	if len(q.far) > 0 && at >= q.near[0].at {
		q.put(event{at: at, seq: q.seq, arg: arg, kind: kind, who: who})
		return
	}
	q.near = append(q.near, event{})
	near := q.near
	i := len(near) - 1
	for ; i > 0 && near[i-1].at <= at; i-- {
		near[i] = near[i-1]
	}
	e := &near[i]
	e.at, e.seq, e.arg, e.kind, e.who = at, q.seq, arg, kind, who
	if len(q.near) > nearMax {
		q.put(q.near[0])
		q.near = q.near[:copy(q.near, q.near[1:])]
	}
}

// pop moves the next event to e, and reports whether there is one.
func (q *queue) pop(e *event) bool {
	n := len(q.near) - 1
	if n < 0 {
		return false
	}
	*e = q.near[n]
	q.near = q.near[:n]
	if n == 0 && len(q.far) > 0 {
		for len(q.far) > 0 && len(q.near) < nearMax/2 {
			q.near = append(q.near, q.take())
		}
		slices.Reverse(q.near)
	}
	return true
}

// put adds e to the heap.
func (q *queue) put(e event) {
	i := len(q.far)
	q.far = append(q.far, e)
	for i > 0 {
		parent := (i - 1) / 4
		if !e.earlier(&q.far[parent]) {
			break
		}
		q.far[i] = q.far[parent]
		i = parent
	}
	q.far[i] = e
}

// take removes and returns the earliest event of the heap.
func (q *queue) take() event {
	n := len(q.far) - 1
	first, e := q.far[0], q.far[n]
	q.far = q.far[:n]
	h, i := q.far, 0
	for {
		child := 4*i + 1
		if child >= n {
			break
		}
		least := child
		for c := child + 1; c < min(child+4, n); c++ {
			if h[c].earlier(&h[least]) {
				least = c
			}
		}
		if !h[least].earlier(&e) {
			break
		}
		h[i] = h[least]
		i = least
	}
	if n > 0 {
		h[i] = e
	}
	return first
}

// fill replaces the contents of the queue with events.
func (q *queue) fill(events []event) {
	slices.SortFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.seq, b.seq)) })
	n := min(len(events), nearMax)
	q.near, q.far = slices.Clone(events[:n]), events[n:] // a sorted slice is a valid heap
	slices.Reverse(q.near)
}

// hasten reschedules to the time until all events of a kind that are due later. They then happen in the order in which
// they were scheduled.
func (q *queue) hasten(kind eventKind, until uint64) {
	events := append(q.far, q.near...)
	for i := range events {
		if e := &events[i]; e.kind == kind {
			e.at = min(e.at, until)
		}
	}
	q.fill(events)
}

// remove removes the events for which drop returns true.
func (q *queue) remove(drop func(e *event) bool) {
	q.fill(slices.DeleteFunc(append(q.far, q.near...), func(e event) bool { return drop(&e) }))
}

// before reports whether there is an event before the time until.
func (q *queue) before(until uint64) bool {
	n := len(q.near)
	return n > 0 && q.near[n-1].at < until
}
