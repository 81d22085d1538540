package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A leader's answers and reports are compared with its actual state.
func TestUntrueAnswers(t *testing.T) {
	refuse := func(reason core.RefusalReason, leader core.ReplicaID) func(*host) {
		return func(h *host) {
			h.checks().checkOutcome(&request{read: reason == core.RefusedReadsFull}, &replica.Answer{Kind: replica.AnswerRefused, Reason: reason, Leader: leader})
		}
	}
	leader := func() core.ReplicaID {
		w, _ := quietWorld(t, 1, nil)
		return core.ReplicaID(w.leader() + 1)
	}()
	for _, tt := range []struct {
		name     string
		property check.Property
		do       func(*host)
	}{
		{"another leader", propertyOutcome, refuse(core.RefusedReadsFull, leader%3+1)},
		{"the leader does not lead", propertyOutcome, refuse(core.RefusedNotLeader, leader)},
		{"nobody to transfer to", propertyOutcome, refuse(core.RefusedNoTarget, leader)},
		{"no member to remove", propertyOutcome, refuse(core.RefusedNoMember, leader)},
		{"a reason that is never one for a command", propertyOutcome, refuse(core.RefusedLeaderHeard, leader)},
		{"a halt that has not happened", propertyOutcome, refuse(core.RefusedHalted, leader)},
		{"a read, because the leader does not lead", propertyOutcome, func(h *host) {
			a := replica.Answer{Kind: replica.AnswerRefused, Reason: core.RefusedNotLeader, Leader: leader}
			h.checks().checkOutcome(&request{read: true}, &a)
		}},
		{"a reason that holds", check.Property{}, refuse(core.RefusedReadsFull, leader)},
		{"members that it has told", check.PropertyTrueEvents, func(h *host) { h.monitor.Members(&h.members) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, nil)
			tt.do(&w.hosts[w.leader()])
			if got := w.failure; (got == nil && tt.property.Name != "") || (got != nil && got.Property != tt.property.Name) {
				t.Errorf("%+v, want %q", got, tt.property.Name)
			}
		})
	}
}
