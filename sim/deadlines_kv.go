package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// Some keys expire. What that means at each log time, the model knows; logtime.go holds log time to the clocks. So a key that goes
// too early is found by one of the two, and one that stays too long by a drill: only an idle cluster, in which no client brings time,
// has to let it go by itself.

// ttlTicksMax is the longest time to live that is drawn: it ends in most runs.
const ttlTicksMax = 4096

// perhapsExpires gives the keys that the command writes a deadline, sometimes, or changes the one that they have. Its decisions are in a
// stream of their own.
func (k *kvCaller) perhapsExpires() {
	c, t := &k.command, &k.odd.turn
	const writesMax = 4 // those with more go to other bounds
	if k.w.s.Deadlines == 0 || t.odd && (c.Op != kv.OpTxn || len(c.Writes) > writesMax) ||
		!k.c.source.Chance(k.expiry, uint32(k.w.s.Deadlines), 100) {
		return
	}
	switch c.Op {
	case kv.OpPut, kv.OpPutIfAbsent, kv.OpCompareAndSet:
		c.TTL = k.ttl(kv.KeepTTL)
	case kv.OpDelete, kv.OpAppend, kv.OpIncrement:
		*c = kv.Command{Op: kv.OpExpire, Key: c.Key, TTL: k.ttl(0), When: k.when()}
	case kv.OpTxn:
		for i := range c.Writes {
			if w := &c.Writes[i]; w.Op == kv.OpPut {
				w.TTL = k.ttl(kv.KeepTTL)
			} else if k.c.source.Chance(k.expiry, 1, 2) {
				*w = kv.TxnWrite{Op: kv.OpExpire, Key: w.Key, TTL: k.ttl(0), When: k.when()}
			}
		}
	}
}

// ttl draws a time to live, most of them short; now and then it is other, or just as long as a session lives.
func (k *kvCaller) ttl(other uint64) uint64 {
	switch k.c.source.Choose(k.expiry, 16) {
	case 14:
		return other
	case 15:
		return min(k.w.limits.SessionTicks+uint64(k.c.source.Choose(k.expiry, 2)), ttlTicksMax)
	}
	return k.c.source.ChooseLog(k.expiry, 1, ttlTicksMax)
}

func (k *kvCaller) when() kv.ExpireWhen {
	return kv.ExpireWhen(k.c.source.Choose(k.expiry, int(kv.ExpireIfSooner)+1))
}

// Due implements replica.Timed, for a state machine that does.
func (m *tracedMachine) Due() (time uint64, command []byte) {
	if timed, ok := m.machine.(replica.Timed); ok {
		time, command = timed.Due()
		if w := m.h.w; command != nil && !w.ownCommands[string(command)] {
			w.ownCommands[string(command)] = true
		}
	}
	return time, command
}

// noteDeadlines sets the marks about the command that was just applied for the first time. own: a leader has proposed it by itself.
func (w *world) noteDeadlines(h *host, own bool) {
	m, ok := h.machine.machine.(kvMachine)
	if !ok {
		return
	}
	if m.Events()&kv.EventKeyExpired != 0 {
		w.mark(check.MarkKeyExpired)
		if own {
			w.mark(check.MarkTimeEntry)
		}
	}
	if m.Events()&kv.EventDeadlineChanged != 0 {
		w.mark(check.MarkDeadlineChanged)
	}
}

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
	k, ok := w.workload.(*kvWorkload)
	if !ok {
		return true
	}
	timeouts := 1 + uint64(w.source.Choose(w.stream("drill/expire", 0, 0), 4))
	k.asked = &kv.Command{Op: kv.OpPut, Key: k.keys[0], Value: []byte("for a while"), TTL: timeouts * uint64(w.scenario.ElectionTicks)}
	answered := w.operate(0, leader)
	if k.asked = nil; !answered || !w.stays(leader, timeouts+lateTimeouts+1) {
		return false
	}
	w.checkDue(leader)
	return true
}

// noteRead marks a read of a key that expires with the next tick.
func (w *world) noteRead(c *client, k *kvCaller) {
	if c.read && k.reply.Deadline == w.history.Op(c.op).Point.Time+1 {
		w.mark(check.MarkReadAtDeadline)
	}
}
