package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func TestAddVoterAndRemoveMemberCanBeRepeated(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()

		// The replica does not run yet, but has become a member, so the error must not deny an effect.
		err := follower.AddVoter(l.within(5*time.Second), 4, "4")
		if !errors.Is(err, ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `runs at "4"`) {
			t.Fatalf("adding an absent replica returns %v", err)
		}

		joiner := l.start(4, foundedBy())
		for _, s := range []*Server{follower, leader, joiner} {
			l.must(s.AddVoter(l.within(time.Minute), 4, "4"))
			if st := l.status(leader); !st.Configuration.Votes(4) || st.Configuration.Index > st.Commit {
				t.Fatalf("AddVoter has returned at commit index %d with %+v", st.Commit, st.Configuration.Voters)
			}
		}

		gone := leader.config.ID
		for _, s := range []*Server{leader, leader, follower, joiner} {
			l.must(s.RemoveMember(l.within(time.Minute), gone))
		}
		if c := l.status(follower).Configuration; c.Has(gone) || len(c.Voters) != 3 {
			t.Errorf("the voters are %v after the removal of %d", c.Voters, gone)
		}
	})
}

func TestAddVoterAndRemoveMemberRefuse(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.startLedBy1()
		l.change(s, confchange.AddLearner, 5)
		l.must(s.RemoveMember(l.within(time.Minute), 3))
		ctx := l.within(time.Minute)
		for says, err := range map[string]error{
			"was removed, or is not above all removed ones; the next free one is 6": s.AddVoter(ctx, 3, "3"),
			"already a member with other addresses":                                 s.AddVoter(ctx, 2, "9"),
			"promote or demote it":                                                  s.AddVoter(ctx, 5, "5"),
			"no such member":                                                        s.RemoveMember(ctx, 9),
			"refused: no such member":                                               s.RemoveMember(ctx, 0),
		} {
			if !errors.As(err, new(*RefusedError)) || !strings.Contains(err.Error(), says) {
				t.Errorf("got %v, want a refusal with %q", err, says)
			}
		}
	})
}

func TestAddVoterEndsIfTheReplicaIsRemoved(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		ctx, outcome := l.within(time.Hour), make(chan error)
		go func() { outcome <- follower.AddVoter(ctx, 4, "4") }()
		time.Sleep(time.Second)
		l.must(leader.RemoveMember(ctx, 4))
		if err := <-outcome; !errors.Is(err, ErrUnknown) || ctx.Err() != nil {
			t.Errorf("AddVoter returns %v", err)
		}
	})
}

// A leader that is cut off still has the voter in its configuration, but cannot know whether a successor has removed it.
func TestAddVoterDoesNotTrustADeposedLeader(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		l.isolate(leader)
		l.stop(follower.config.ID, 6-leader.config.ID-follower.config.ID)
		id := follower.config.ID
		if err := leader.AddVoter(l.within(5*time.Second), id, founders(id)[0].Address); err == nil {
			t.Error("a leader without a quorum confirms a voter")
		}
	})
}

func TestRemoveMemberWaitsForAWorkingQuorum(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.startLedBy1()
		l.stop(2)
		time.Sleep(5 * time.Second)
		err := s.RemoveMember(l.within(5*time.Second+time.Millisecond), 3)
		if refused, _ := errors.AsType[*RefusedError](err); refused == nil || refused.Reason != core.RefusedQuorumSilent {
			t.Fatalf("removing a voter while another is down returns %v", err)
		}

		ctx, outcome := l.within(time.Minute), make(chan error)
		go func() { outcome <- s.RemoveMember(ctx, 3) }()
		time.Sleep(time.Second)
		l.start(2)
		l.must(<-outcome)
		l.wantVoters(s, 1, 2)
	})
}
