package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/audit"
)

// countingObserver counts the replies and the membership changes that it is shown.
type countingObserver struct {
	audit.Observer
	replies, changes atomic.Int64
}

func (*countingObserver) Sending(*core.Message, core.EntryID)       {}
func (o *countingObserver) Replying(core.EntryID, []core.ReplicaID) { o.replies.Add(1) }

func (o *countingObserver) Requested(_ []byte, change *core.Change) {
	if change != nil {
		o.changes.Add(1)
	}
}

// A simulation does not notice if one of its checks is never called.
func TestObserverSeesRepliesAndChanges(t *testing.T) {
	inLab(t, func(l *lab) {
		o := &countingObserver{Observer: checkedObserver{t: l.t}}
		s := l.start(1, foundedBy(1), padded(0), func(c *Config) { c.env.Audit = audit.NewTrail(o) })
		for range 3 {
			l.write(s, 1)
		}
		l.must(l.reconfigure(s, op(confchange.AddLearner, 2, "2")))

		synctest.Wait()
		if replies, changes := o.replies.Load(), o.changes.Load(); replies != 3 || changes != 1 {
			t.Errorf("the observer has seen %d replies and %d changes, want 3 and 1", replies, changes)
		}
	})
}
