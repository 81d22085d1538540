package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simclock"
)

// Log time is the only clock of a state machine, and what clients are promised by it, such as that a key lives for a minute, is only as
// good as that clock. So it must never go faster than the fastest clock of the cluster, whichever replica leads.
//
// A leader may gain a tick when it takes over, because its ticks do not begin when those of the previous one did.

// logTime compares the log times of committed entries with how far the clocks have gone in between.
type logTime struct {
	fastest simclock.Clock // goes as fast as the fastest clock at any moment, and leaps with each
	// least is by how much log time was ahead of what was allowed when an entry was proposed, in nanoseconds: the least of all entries.
	least int64
	known bool
}

// clockChanged notes that a clock goes at another rate, or has leapt.
func (cm *clusterMonitor) clockChanged(leap uint64) {
	rate := uint64(0)
	for i := range cm.hosts {
		rate = max(rate, cm.hosts[i].clock.Rate)
	}
	c := &cm.logTime.fastest
	if c.TickNanos == 0 {
		*c = simclock.New(cm.scenario.TickNanos, rate, cm.now)
	}
	c.SetRate(cm.now, rate)
	c.Jump(cm.now, leap)
}

// allowed returns how far log time may have gone by now, in nanoseconds since the start.
func (cm *clusterMonitor) logTimeBound() uint64 {
	return cm.logTime.fastest.Read(cm.now) + uint64(cm.result.LeaderChanges)*cm.scenario.TickNanos
}

// checkLogTime checks an entry that is applied for the first time; allowed is what allowed returned when it was proposed, or 0.
func (cm *clusterMonitor) checkLogTime(h *host, e *core.Entry, allowed uint64) {
	l, tick := &cm.logTime, cm.scenario.TickNanos
	now := cm.logTimeBound()
	if e.Term > h.role.term {
		now += tick // it has been elected in this very event, which is not counted yet
	}
	if early := int64(e.Time*tick) - int64(now); l.known && early > l.least+int64(tick) {
		cm.failAt(Safety, h.index, PropertyLogTime, fmt.Sprintf("entry %v has log time %d, which is %d ticks more than any clock has gone since an earlier entry was proposed",
			e.EntryID, e.Time, (early-l.least)/int64(tick)))
	}
	if behind := int64(e.Time*tick) - int64(allowed); allowed != 0 && (!l.known || behind < l.least) {
		l.least, l.known = behind, true
	}
}
