package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
)

// countingObserver counts the replies and the membership changes that it is shown.
type countingObserver struct {
	audit.Observer
	replies atomic.Int64
}

func (*countingObserver) Sending(*core.Message, core.EntryID)       {}
func (o *countingObserver) Replying(core.EntryID, []core.ReplicaID) { o.replies.Add(1) }

// A simulation does not notice if one of its checks is never called.
func TestObserverSeesReplies(t *testing.T) {
	inLab(t, func(l *lab) {
		o := &countingObserver{Observer: checkedObserver{t: l.t}}
		s := l.start(1, foundedBy(1), padded(0), func(c *Config) { c.env.Audit = audit.NewTrail(o) })
		for range 3 {
			l.write(s, 1)
		}

		synctest.Wait()
		if replies := o.replies.Load(); replies != 3 {
			t.Errorf("the observer has seen %d replies, want 3", replies)
		}
	})
}
