package server

import (
	"errors"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server/internal/intro"
)

// startUnlisted starts three founders, of which only the first has the list.
func (l *lab) startUnlisted(changes ...func(*Config)) (listed *Server) {
	l.start(2, append(changes, foundedBy())...)
	l.start(3, append(changes, foundedBy())...)
	return l.start(1, changes...)
}

func TestFoundersWithoutTheListFailOver(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.submit(l.startUnlisted(), put("k", "v"))
		time.Sleep(50 * time.Millisecond)
		l.stop(1, 3)
		l.start(3, foundedBy())
		l.submit(l.servers[2], incrementN)
		if got := l.get(l.servers[2], "k"); got != "v" {
			l.t.Errorf("after the failover, replica 2 reads %q", got)
		}
		l.wantVoters(l.servers[3], 1, 2, 3)
	})
}

func TestLateFounderWithoutTheListLearnsTheMembers(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.foundWithout(3)
		late := l.start(3, foundedBy())
		time.Sleep(5 * time.Second)
		l.wantVoters(late, 1, 2, 3)

		// One entry suffices, also after restarts.
		members := l.status(late).Configuration.EntryID
		l.stop(1, 2, 3)
		l.start(2)
		l.start(3, foundedBy())
		l.submit(l.start(1), put("k", "w"))
		if now := l.status(l.servers[1]).Configuration.EntryID; now != members {
			l.t.Errorf("the configuration was %v, and is %v", members, now)
		}
	})
}

// hideUnlisted has a replica that has started without the list claim to have it, so that its leader leaves it as it is, like v0.8.0.
// No peer may have dialed it yet.
func hideUnlisted(s *Server) {
	s.handler.founders = intro.Founders(&core.Configuration{Voters: []core.ReplicaID{1, 2, 3}})
}

func TestRunningClusterLearnsTheMembers(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		hideUnlisted(l.start(2, foundedBy()))
		hideUnlisted(l.start(3, foundedBy()))
		l.submit(l.start(1), put("k", "v"))
		time.Sleep(5 * time.Second)
		l.wantVoters(l.servers[2])

		l.stop(2)
		l.start(2, foundedBy())
		time.Sleep(5 * time.Second)
		l.stop(1)
		l.submit(l.servers[2], incrementN)
		if got := l.get(l.servers[2], "k"); got != "v" {
			l.t.Errorf("after the failover, replica 2 reads %q", got)
		}
	})
}

func TestWipedFounderWithoutTheListStops(t *testing.T) {
	t.Parallel()
	for _, id := range []core.ReplicaID{1, 2} {
		inLab(t, func(l *lab) {
			l.submit(l.startUnlisted(), put("k", "v"))
			time.Sleep(5 * time.Second)
			l.wipe(id)
			wantContains(t, stopsWith(l.t, l.config(id, foundedBy())), "has lost its data")
		})
	}
}

func TestListedFoundersAppendNoConfiguration(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		l.start(4, joining) // it is not a founder
		err := l.reconfigure(leader, op(confchange.Update, 1, "1"))
		if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.Reason != core.RefusedNoChange {
			l.t.Errorf("an update that changes nothing ends with %v", err)
		}
		if c := l.status(leader).Configuration; c.Index != 0 {
			l.t.Errorf("the log has the configuration %v", c.EntryID)
		}
	})
}

// Founders without addresses can talk only to the one that has an address, so none of them could replace it.
func TestFoundersWithoutAddresses(t *testing.T) {
	t.Parallel()
	without := func(ids ...core.ReplicaID) func(*Config) {
		return func(c *Config) {
			for _, id := range ids {
				c.Founding[id-1].Address = ""
			}
		}
	}
	inLab(t, func(l *lab) {
		s, err := Start(l.config(2, without(2, 3)))
		if err == nil {
			l.must(s.Close())
		}
		if !errors.Is(err, ErrAddress) {
			l.t.Fatalf("the start ends with %v, want ErrAddress", err)
		}

		l.startThree(without(3))
		l.stop(1)
		l.submit(l.servers[3], put("k", "v"))
	})
}
