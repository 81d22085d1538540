package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// With Attentive, a host reaches a machine that has moved at its reported address, and no longer at the old one.
func TestAttentiveHostsFollowAddresses(t *testing.T) {
	w, _ := quietWorld(t, 1, func(s *Scenario) { s.Attentive = true })
	l := w.leader()
	to := (l + 1) % 3
	old := w.hosts[l].members
	w.operator().send(plan.OpUpdate, l, core.Change{Operations: []core.Operation{{Kind: confchange.Update, ID: w.hosts[to].id}}}, 0)
	w.runUntil(w.now + 1e9)
	h := &w.hosts[l]
	if w.failure != nil || len(w.hosts[to].addresses) != 1 || h.members.Member(w.hosts[to].id).Address != w.hosts[to].addresses[0] {
		t.Fatalf("%+v, %v, %v", w.failure, w.hosts[to].addresses, h.members.Members)
	}
	h.callers = 0
	if !h.canReach(to) {
		t.Error("it does not find it at its new address")
	}
	h.members = old
	if h.canReach(to) {
		t.Error("it finds it at its old address")
	}
	h.callers = 1 << to
	if !h.canReach(to) {
		t.Error("it has a connection, and does not use it")
	}
}
