package server

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestLeadershipFollowsTransfers(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		before := follower.Leadership()
		if before.Leads || before.Leader != leader.config.ID || !leader.Leadership().Leads || isClosed(before.Changed) {
			t.Fatalf("the follower reports %+v, and the leader %+v", before, leader.Leadership())
		}

		l.must(leader.Transfer(l.within(time.Minute), follower.config.ID))
		time.Sleep(time.Second)
		after := follower.Leadership()
		if !isClosed(before.Changed) || !after.Leads || after.Term <= before.Term || leader.Leadership().Leads {
			t.Errorf("after a transfer, the new leader reports %+v, and the old one %+v", after, leader.Leadership())
		}

		l.stop(follower.config.ID)
		if last := follower.Leadership(); !isClosed(after.Changed) || last.Leads || last.Leader != 0 {
			t.Errorf("a closed replica reports %+v", last)
		}
	})
}

// A sole voter may be elected before its program has subscribed, and may fail without another replica taking over.
func TestLeadershipOfASoleVoter(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1))
		time.Sleep(5 * time.Second)
		events, elected := s.Events(l.t.Context()), s.Leadership()
		if !elected.Leads {
			t.Fatalf("it reports %+v", elected)
		}

		s.inbox.complete(0, errors.New("the disk has failed"))
		<-s.Done()
		if !isClosed(elected.Changed) || s.Leadership().Leads {
			t.Errorf("a failed replica reports %+v", s.Leadership())
		}
		var last Event
		for len(events) > 0 {
			last = <-events
		}
		if last.Kind != EventLeader || last.Replica != 0 {
			t.Errorf("the last event is %+v", last)
		}
	})
}

// However a subscriber paces its reads, the last event in its channel is the latest one or an EventLost, and every event is
// either delivered or counted.
func TestSubscriberLearnsOfEveryLoss(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := &observer{events: make(chan Event, eventsBuffered+1)}
		var sent, accounted uint64
		var last Event
		read := func(n int) {
			for ; n > 0 && len(o.events) > 0; n-- {
				last = <-o.events
				accounted += last.Lost
				if last.Kind != EventLost {
					accounted++
				}
			}
		}
		for range rapid.IntRange(1, 10).Draw(t, "rounds") {
			read(rapid.IntRange(0, eventsBuffered).Draw(t, "reads"))
			for range rapid.IntRange(1, 2*eventsBuffered).Draw(t, "events") {
				sent++
				o.send(Event{Kind: EventSnapshot})
			}
		}

		read(eventsBuffered + 1)
		if accounted+o.lost != sent || (o.lost > 0 && last.Kind != EventLost) {
			t.Errorf("of %d events, %d are accounted for and %d lost; the last is %+v", sent, accounted, o.lost, last)
		}
	})
}
