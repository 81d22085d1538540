package server

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func joining(c *Config) { c.Founding, c.Address = nil, fmt.Sprint(c.ID) }

func op(kind confchange.OperationKind, id core.ReplicaID, address string) core.Operation {
	return core.Operation{Kind: kind, ID: id, Address: address}
}

func (l *lab) reconfigure(s *Server, ops ...core.Operation) error {
	_, err := s.SubmitChange(l.within(time.Minute), core.Change{Operations: ops})
	time.Sleep(5 * time.Second)
	return err
}

func (l *lab) status(s *Server) Status {
	l.t.Helper()
	st, err := s.Status(l.t.Context())
	l.must(err)
	return st
}

func (l *lab) wantVoters(s *Server, want ...core.ReplicaID) {
	l.t.Helper()
	if c := l.status(s).Configuration; !slices.Equal(c.Voters, want) {
		l.t.Fatalf("the voters are %v, want %v: %+v", c.Voters, want, c)
	}
}

// at starts a replica at another address, with the given addresses for the founders 1, 2 and so on.
func (l *lab) at(address string, founders ...string) func(*Config) {
	return func(c *Config) {
		_ = c.Listener.Close()
		c.Listener, c.Address, c.Founding = l.net.listen(peerAddress(address)), address, nil
		for i, a := range founders {
			c.Founding = append(c.Founding, core.Member{ID: core.ReplicaID(i + 1), Address: a})
		}
	}
}

func (l *lab) wantAddresses(want ...string) {
	l.t.Helper()
	time.Sleep(30 * time.Second)
	for id, s := range l.servers {
		var got []string
		for _, m := range l.status(s).Configuration.Members {
			got = append(got, m.Address)
		}
		if _, moving := s.Address(); !slices.Equal(got, want) || moving {
			l.t.Fatalf("replica %d has the addresses %q, want %q; moving: %v", id, got, want, moving)
		}
		l.submit(s, incrementN)
	}
}

func TestReplicasMove(t *testing.T) {
	testsize.Slow(t)
	for name, to := range map[string][]string{
		"all": {"a", "b", "c"}, "one": {"1", "b", "3"}, "to each other's addresses": {"2", "3", "1"}, "for clients": {"1 x", "2 y", "3"},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.startThree()
				for _, addresses := range [][]string{to, {"1", "2", "3"}} {
					l.stop(1, 2, 3)
					var configs []Config
					for i := range addresses { // all listeners of l.config must be closed before the real ones open
						configs = append(configs, l.config(core.ReplicaID(i+1)))
					}
					for i, c := range configs {
						l.at(addresses[i], addresses...)(&c)
						s, err := Start(c)
						l.must(err)
						l.servers[c.ID] = s
					}
					l.wantAddresses(addresses...)
				}
			})
		})
	}
}

func TestMovedReplicaFindsALeaderThatMovedMeanwhile(t *testing.T) {
	inLab(t, func(l *lab) {
		l.startThree()
		l.stop(2, 3)
		l.start(3, l.at("c"))
		l.wantAddresses("1", "2", "c")
		_, err := l.servers[1].SubmitTransfer(l.within(time.Minute), 3)
		l.must(err)
		l.start(2, l.at("b"))
		l.wantAddresses("1", "b", "c")
	})
}

// Each replica knows only its own new address. One hint is enough for all to find each other.
func TestMovedReplicasLearnOfEachOther(t *testing.T) {
	inLab(t, func(l *lab) {
		l.startThree()
		l.stop(1, 2, 3)
		l.start(1, l.at("a"))
		l.start(2, l.at("b")).Locate(1, "a")
		l.start(3, l.at("c")).Locate(1, "a")
		l.wantAddresses("a", "b", "c")
	})
}

func TestUnchangedSettingsKeepAnUpdatedAddress(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		l.must(l.reconfigure(leader, op(confchange.Update, 2, "2 proxy")))
		l.stop(2)
		l.start(2)
		l.wantAddresses("1", "2 proxy", "3")
	})
}

func TestInvalidAddressesAreRefused(t *testing.T) {
	for _, addresses := range [][]string{{"127.0.0.1:1", "localhost:1"}, {"0.0.0.0:1", "10.0.0.2:1"}, {"10.0.0.1:1", ":2"},
		{"127.0.0.1:1", "host"}, {"127.0.0.1:1", "host:70000"}} {
		c := Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Machine: &hooked{}, Listener: listen(t, "127.0.0.1:0"),
			Founding: []core.Member{{ID: 1, Address: addresses[0]}, {ID: 2, Address: addresses[1]}}}
		if s, err := Start(c); !errors.Is(err, ErrAddress) {
			t.Errorf("founders at %q: %v", addresses, err)
			_ = s.Close()
		}
	}
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		for _, s := range []*Server{leader, follower} {
			for _, ops := range [][]core.Operation{
				{op(confchange.AddLearner, 4, "2 other")}, {op(confchange.AddVoter, 4, "0.0.0.0:1")}, {op(confchange.Update, 1, "3")},
				{op(confchange.AddLearner, 4, "4\n")}, {op(confchange.AddLearner, 4, "x"), op(confchange.AddLearner, 5, "x")},
			} {
				if err := l.reconfigure(s, ops...); !errors.Is(err, ErrAddress) || err == ErrAddress {
					t.Errorf("%v: %v; want ErrAddress with details", ops, err)
				}
			}
		}
		l.must(l.reconfigure(leader, op(confchange.AddLearner, 4, "4")))
		l.must(l.reconfigure(leader, op(confchange.Remove, 4, ""), op(confchange.AddLearner, 5, "4")))
	})
}

func TestReplicasJoinInAnyOrder(t *testing.T) {
	inLab(t, func(l *lab) {
		_, follower := l.startThree()
		for _, id := range []core.ReplicaID{7, 4, 6} {
			l.start(id, joining)
			l.must(l.reconfigure(follower, op(confchange.AddVoter, id, fmt.Sprint(id))))
		}
		l.wantVoters(follower, 1, 2, 3, 4, 6, 7)
		l.submit(l.servers[4], incrementN)
		l.must(l.reconfigure(follower, op(confchange.Remove, 4, "")))
		if refused, _ := errors.AsType[*RefusedError](l.reconfigure(follower, op(confchange.AddVoter, 4, "4"))); refused == nil ||
			refused.Reason != core.RefusedUsedID {
			t.Errorf("adding a removed id: %v", refused)
		}
	})
}

func TestLearnerThatNeverStartsBlocksNoOther(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		// Replica 4 is to replace a voter, which must stay until then.
		l.must(l.reconfigure(leader, op(confchange.AddVoter, 4, "4"), op(confchange.Remove, follower.config.ID, "")))
		for _, id := range []core.ReplicaID{5, 6} {
			l.start(id, joining)
			l.must(l.reconfigure(leader, op(confchange.AddVoter, id, fmt.Sprint(id))))
		}
		l.wantVoters(leader, 1, 2, 3, 5, 6)
		l.start(4, joining)
		time.Sleep(5 * time.Second)
		l.wantVoters(leader, slices.DeleteFunc([]core.ReplicaID{1, 2, 3, 4, 5, 6}, func(id core.ReplicaID) bool { return id == follower.config.ID })...)
	})
}

func TestLearnerThatLeadsPromotesItself(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		for _, s := range l.servers {
			if s != leader {
				l.must(s.Resign(l.t.Context()))
			}
		}
		learner := l.start(5, joining)
		both := []core.Operation{op(confchange.AddVoter, 4, "4"), op(confchange.AddVoter, 5, "5")}
		l.must(leader.Change(l.t.Context(), core.Change{Operations: both}))
		time.Sleep(500 * time.Millisecond)
		l.wantVoters(learner, 1, 2, 3)
		l.stop(leader.config.ID)
		time.Sleep(10 * time.Second)
		l.wantVoters(learner, 1, 2, 3, 5)
	})
}

// A promotion that replaces a voter takes effect only together with the removal.
func TestLearnerThatLeadsStaysInThePlanOfAReplacement(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, _ := l.startThree()
		plan := []core.Operation{op(confchange.AddVoter, 4, "4"), op(confchange.AddVoter, 5, "5")}
		for id, s := range l.servers {
			if s != leader {
				l.must(s.Resign(l.t.Context()))
				plan = append(plan, op(confchange.Remove, id, ""))
			}
		}
		learner := l.start(5, joining)
		l.must(leader.Change(l.t.Context(), core.Change{Operations: plan}))
		time.Sleep(500 * time.Millisecond)

		l.stop(leader.config.ID)
		l.await("the election", time.Minute, func() bool { return learner.Leadership().Leads })
		time.Sleep(10 * time.Second)
		l.wantVoters(learner, 1, 2, 3)
	})
}

func TestRemovedMembersLeaveTheStatus(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		l.start(4, joining)
		l.must(l.reconfigure(leader, op(confchange.AddVoter, 4, "4"), op(confchange.AddLearner, 5, "5")))
		l.must(l.reconfigure(leader, op(confchange.Remove, 4, ""), op(confchange.Remove, 5, "")))
		for _, s := range []*Server{leader, follower} {
			st := l.status(s)
			if len(st.Links) != 2 || len(s.peers.Status()) != 2 || len(st.Followers) > 2 {
				t.Errorf("replica %d keeps %d links, and shows %+v and %+v", st.ID, len(s.peers.Status()), st.Links, st.Followers)
			}
		}
	})
}

// The core refuses to resign while it transfers leadership for another caller.
func TestResignDuringATransfer(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, absent := l.startThree()
		l.stop(absent.config.ID)
		ctx := l.within(time.Minute)
		go leader.Transfer(ctx, absent.config.ID)
		time.Sleep(time.Millisecond)
		l.must(leader.Resign(ctx))
		time.Sleep(5 * time.Second)
		if st, err := leader.Status(ctx); err != nil || st.Role == core.RoleLeader {
			t.Errorf("after Resign, the replica is a %v (%v)", st.Role, err)
		}
	})
}
