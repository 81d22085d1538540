package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simclock"
)

// Log time is a state machine's only clock, so a guarantee such as "this key lives for a minute" is only as good as log
// time. It must never run faster than the fastest clock in the cluster, whichever replica leads.

// logTime compares the log times of committed entries with the clock time that has passed between them.
type logTime struct {
	fastest simclock.Clock // always runs at the rate of the fastest clock, and jumps with every clock
	// least is the minimum, over all entries, of the entry's log time minus logTimeBound at its proposal, in
	// nanoseconds.
	least int64
	known bool
}

// clockChanged records that a clock has changed its rate or has jumped.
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

// logTimeBound returns how far log time may have advanced since the start, in nanoseconds.
func (cm *clusterMonitor) logTimeBound() uint64 {
	return cm.logTime.fastest.Read(cm.now)
}

// checkLogTime checks an entry that is applied for the first time. allowed is the result of logTimeBound when the entry
// was proposed, or 0.
func (cm *clusterMonitor) checkLogTime(h *host, e *core.Entry, allowed uint64) {
	l, tick := &cm.logTime, cm.scenario.TickNanos
	now := cm.logTimeBound()
	if early := int64(e.Time*tick) - int64(now); l.known && early > l.least+int64(tick) {
		cm.failAt(Safety, h.index, propertyLogTime, fmt.Sprintf(
			"entry %v has log time %d, which is %d ticks more than any clock has gone since an earlier entry was proposed",
			e.EntryID, e.Time, (early-l.least)/int64(tick)))
	}
	if behind := int64(e.Time*tick) - int64(allowed); allowed != 0 && (!l.known || behind < l.least) {
		l.least, l.known = behind, true
	}
}
