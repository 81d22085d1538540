package sim

import "fmt"

// lateTimeouts is how many election timeouts after its deadline a key may still be seen in calm weather.
const lateTimeouts = 1

// checkDue: in a cluster that has been calm for longer than that, no member has a key that should have expired.
func (w *world) checkDue(leader int) {
	raft := w.hosts[leader].replica.Core()
	now, c := raft.Status().Clock, raft.Configuration()
	for i := range w.hosts {
		h := &w.hosts[i]
		justStarted := h.clock.delivered-h.awaited.begun < uint64(w.scenario.ElectionTicks)
		if h.replica == nil || justStarted || !c.Has(h.id) || w.over() {
			continue
		}
		if due, command := h.machine.Due(); command != nil && due+lateTimeouts*uint64(w.scenario.ElectionTicks) < now {
			w.failAt(Liveness, i, PropertyExpiry, fmt.Sprintf("in calm weather it still has a key with the deadline %d, and the clock of the leader shows %d", due, now))
		}
	}
}

// drillExpire has a client set a key for a while, and nobody do anything after that: then it has to go. It reports false if the leader
// did not stay.
func (w *world) drillExpire(leader int) bool {
	if !w.inspector.Expires() {
		return true
	}
	timeouts := 1 + uint64(w.source.Choose(w.stream("drill/expire", 0, 0), 4))
	w.inspector.ForceTTL(timeouts * uint64(w.scenario.ElectionTicks))
	answered := w.operate(0, leader)
	if w.inspector.ForceTTL(0); !answered || !w.stays(leader, timeouts+lateTimeouts+1) {
		return false
	}
	w.checkDue(leader)
	return true
}
