package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// What a leader tells its host or a client is compared with what is so.
func TestUntrueAnswers(t *testing.T) {
	refuse := func(reason core.RefusalReason, leader core.ReplicaID) func(*host) {
		return func(h *host) {
			h.checkOutcome(&request{read: reason == core.RefusedReadsFull}, &replica.Answer{Kind: replica.AnswerRefused, Reason: reason, Leader: leader})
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
		{"another leader", PropertyOutcome, refuse(core.RefusedReadsFull, leader%3+1)},
		{"the leader does not lead", PropertyOutcome, refuse(core.RefusedNotLeader, leader)},
		{"nobody to transfer to", PropertyOutcome, refuse(core.RefusedNoTarget, leader)},
		{"no member to remove", PropertyOutcome, refuse(core.RefusedNoMember, leader)},
		{"a reason that is never one for a command", PropertyOutcome, refuse(core.RefusedLeaderHeard, leader)},
		{"a reason that holds", check.Property{}, refuse(core.RefusedReadsFull, leader)},
		{"members that it has told", check.PropertyTrueEvents, func(h *host) { h.Members(&h.members) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, nil)
			tt.do(&w.hosts[w.leader()])
			if got := w.failure; got == nil && tt.property.Name != "" || got != nil && got.Property != tt.property.Name {
				t.Errorf("%+v, want %q", got, tt.property.Name)
			}
		})
	}
}

// An attentive host finds a machine that has moved at the address that it was told, and after the change at no other.
func TestAttentiveHostsFollowAddresses(t *testing.T) {
	w, _ := quietWorld(t, 1, func(s *Scenario) { s.Attentive = true })
	l := w.leader()
	to := (l + 1) % 3
	old := w.hosts[l].members
	w.operator.send(plan.OpUpdate, l, core.Change{Operations: []core.Operation{{Kind: confchange.Update, ID: w.hosts[to].id}}}, 0)
	w.runUntil(w.now + 1e9)
	h := &w.hosts[l]
	if w.failure != nil || len(w.hosts[to].places) != 1 || h.members.Member(w.hosts[to].id).Address != w.hosts[to].places[0] {
		t.Fatalf("%+v, %v, %v", w.failure, w.hosts[to].places, h.members.Members)
	}
	if h.callers = 0; !h.finds(to) {
		t.Error("it does not find it at its new address")
	}
	if h.members = old; h.finds(to) {
		t.Error("it finds it at its old address")
	}
	if h.callers = 1 << to; !h.finds(to) {
		t.Error("it has a connection, and does not use it")
	}
}
