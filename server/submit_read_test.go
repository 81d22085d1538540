package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var getN = kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: incrementN.Key})

func TestSubmitReadWaitsForTheFirstLeader(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1, 2, 3))
		if _, err := s.Read(l.within(time.Minute), getN, Linearizable); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Read without a leader: %v", err)
		}
		if _, err := s.SubmitRead(l.within(3*time.Second), getN, Linearizable); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("SubmitRead without a leader: %v", err)
		}

		l.start(2, foundedBy(1, 2, 3))
		l.start(3, foundedBy(1, 2, 3))
		_, err := s.SubmitRead(l.within(time.Minute), getN, Linearizable)
		l.must(err)
	})
}

func TestSubmitReadOutlivesASilentLeader(t *testing.T) {
	for _, level := range []Level{Linearizable, Lease} {
		inLab(t, func(l *lab) {
			leader, follower := l.startThree()
			written, err := leader.Submit(l.t.Context(), kv.AppendCommand(nil, &incrementN))
			l.must(err)

			l.isolate(leader)
			read, err := follower.SubmitRead(l.within(time.Minute), getN, level)
			if err != nil || read.Index < written.Index {
				t.Errorf("a %v read after entry %d is served at %d: %v", level, written.Index, read.Index, err)
			}
		})
	}
}

func TestSubmitReadEndsWithItsReplica(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower := l.startThree()
		l.must(leader.Change(l.t.Context(), core.Change{Operations: []core.Operation{{Kind: confchange.Remove, ID: leader.config.ID}}}))
		time.Sleep(5 * time.Second)
		if _, err := leader.SubmitRead(l.within(time.Minute), getN, Linearizable); !errors.Is(err, ErrRemoved) {
			t.Errorf("at a removed replica: %v", err)
		}

		for id, s := range l.servers {
			if s != follower {
				l.stop(id)
			}
		}
		time.AfterFunc(5*time.Second, func() { _ = follower.Close() })
		if _, err := follower.SubmitRead(l.within(time.Minute), getN, Linearizable); !errors.Is(err, ErrClosed) {
			t.Errorf("at a replica that is closed meanwhile: %v", err)
		}
	})
}

func TestReadsBehindASlowStateMachineCanBeRetried(t *testing.T) {
	inSlowCluster(t, func(c *slowCluster) {
		c.costs[c.follower.config.ID].Store(int64(10 * time.Second))
		c.must(c.increment(c.leader, time.Second))
		time.Sleep(100 * time.Millisecond) // for the follower to begin it
		c.costs[c.follower.config.ID].Store(0)
		_, _ = c.follower.Read(c.within(100*time.Millisecond), getN, Linearizable) // the first read waits at the state machine

		if err := c.follower.Barrier(c.within(time.Minute)); !errors.Is(err, ErrBusy) {
			t.Errorf("Barrier returns %v, want ErrBusy", err)
		}
		_, err := c.follower.SubmitRead(c.within(time.Minute), getN, Linearizable)
		c.must(err)
	})
}
