package sim

import (
	"math/rand/v2"
	"testing"
)

// Events are ordered by time, and then by the order in which they were scheduled.
func TestQueueIsInOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var q queue
	var last event
	taken, made := 0, 0
	for made < 5000 || taken < made {
		if made < 5000 && (made == taken || r.IntN(3) > 0) {
			// The world never schedules an event in the past.
			q.push(last.at+r.Uint64N(20), eventKind(r.IntN(3)), uint8(r.IntN(5)), uint32(made))
			made++
			continue
		}
		var e event
		ok := q.pop(&e)
		if !ok {
			t.Fatalf("empty after %d of %d", taken, made)
		}
		if taken > 0 && !last.earlier(&e) {
			t.Fatalf("%+v comes after %+v", e, last)
		}
		last = e
		taken++
	}
	if q.pop(new(event)) {
		t.Fatal("more events than were made")
	}
}

// hasten moves every event of the kind, moves no other, and preserves the order.
func TestQueueHastens(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var q queue
	for i := range 500 {
		q.push(r.Uint64N(1000), eventKind(r.IntN(3)), 0, uint32(i))
	}
	at := map[uint32]uint64{}
	for _, e := range append(q.near, q.far...) {
		at[e.arg] = e.at
	}
	q.hasten(eventPacket, 300)
	var last event
	for n := range 500 {
		var e event
		ok := q.pop(&e)
		want := at[e.arg]
		if e.kind == eventPacket {
			want = min(want, 300)
		}
		if !ok || e.at != want || (n > 0 && !last.earlier(&e)) {
			t.Fatalf("%+v after %+v, want it at %d", e, last, want)
		}
		last = e
	}
}
