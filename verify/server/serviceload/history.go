package serviceload

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/service"
)

// link is a state that some replica has reached. The workload's lock guards the tree, and links never change.
type link struct {
	Receipt
	change  change
	parent  *link    // nil for the initial state
	history *history // the first to make it
	// native is set if it or an ancestor is a write of that history's own clients. What precedes that in a recovered
	// cluster may be an old log that is being replayed.
	native bool
	// due is the time of the earliest timer, if one is pending.
	due     time.Duration
	pending bool
}

func (k *link) String() string {
	return fmt.Sprintf("change %d (%s w%d at index %d, log time %v, version %d)", k.Count, k.change, k.Number, k.Entry.Index,
		k.Entry.Time, k.Entry.Version)
}

func (k *link) isWrite() bool { return k.change == appended || k.change == stamped }

// ancestor returns the link with a count that leads to k, or k itself if it is earlier.
func (k *link) ancestor(count uint64) *link {
	for k.Count > count {
		k = k.parent
	}
	return k
}

// history is one cluster's branch of the tree.
type history struct {
	cluster *serversim.Cluster
	parent  *history
	tip     *link
}

func (l *workload) historyOf(c *serversim.Cluster) *history {
	l.mu.Lock()
	defer l.mu.Unlock()
	find := func(c *serversim.Cluster) *history {
		if i := slices.IndexFunc(l.histories, func(h *history) bool { return h.cluster == c }); i >= 0 {
			return l.histories[i]
		}
		return nil
	}
	if find(c) == nil {
		l.histories = append(l.histories, &history{cluster: c, parent: find(c.Parent), tip: l.links[Position{}]})
	}
	return find(c)
}

// extend notes that a cluster has reached a link. The caller holds the lock.
func (l *workload) extend(h *history, k *link, witness fmt.Stringer) {
	if ours, theirs := h.tip.ancestor(k.Count), k.ancestor(h.tip.Count); ours != theirs {
		l.world.Fail(plan.Agreement, fmt.Sprintf("%v\nits state has %v, but cluster %s had made %v", witness, theirs, h.cluster.Name, ours))
	} else if k.Count > h.tip.Count {
		h.tip = k
	}
}

// tap observes the state of one process.
type tap struct {
	failing    bool // set during a call of Snapshot whose result must fail
	load       *workload
	process    *serversim.Process
	history    *history
	local      *service.Client // set once the process serves
	mounted    http.Handler    // likewise
	setupFails bool

	busy, closed    atomic.Bool
	misled, damaged atomic.Bool  // see Diverge and Damage
	snapshots       atomic.Int32 // that are not closed
}

func (l *workload) tapOf(p *serversim.Process) *tap {
	h := l.historyOf(p.Cluster)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.taps[p] == nil {
		l.taps[p] = &tap{load: l, process: p, history: h}
	}
	return l.taps[p]
}

func (t *tap) newLedger() Ledger { return Ledger{Alarms: map[int]time.Duration{}, tap: t} }

// enter checks that the state's methods are called one at a time, and not after Close.
func (t *tap) enter() (leave func()) {
	if !t.busy.CompareAndSwap(false, true) || t.closed.Load() {
		t.load.world.Fail(plan.Agreement, fmt.Sprintf("%v has used its state concurrently, or after closing it", t.process))
	}
	return func() { t.busy.Store(false) }
}

// record adds the link that a ledger has just made.
func (t *tap) record(before Position, c change, ledger *Ledger) {
	l, h := t.load, t.history
	l.mu.Lock()
	defer l.mu.Unlock()
	k, parent := l.links[ledger.Receipt.Position], l.links[before]
	if parent == nil {
		l.world.Fail(plan.Agreement, fmt.Sprintf("%v has the state %+v, which no replica has made", t.process, before))
		return
	}
	if k == nil {
		k = &link{Receipt: ledger.Receipt, change: c, parent: parent, history: h}
		k.due, k.pending = ledger.nextAlarm()
		w := l.writeOf(k)
		k.native = h.parent == nil || (parent.native && parent.history == h) || (k.isWrite() && w != nil && w.history == h)
		l.links[k.Position] = k
		l.checkLink(k, w)
	}
	if t.process.Alive() && (h.parent == nil || (k.native && k.history == h)) {
		l.extend(h, k, t.process)
	}
}

// writeOf returns the write that has caused a link, or has set its timer, or nil.
func (l *workload) writeOf(k *link) *request {
	if k.Number < 1 || k.Number > len(l.writes) {
		return nil
	}
	return l.writes[k.Number-1]
}

// mustHaveDates reports whether every member is known to have a library with dates. After a restart, a replica does not
// know that of a founder which is down. The caller holds the lock.
func (l *workload) mustHaveDates() bool {
	slots := map[int]bool{}
	for p := range l.taps {
		slots[p.Slot] = true
	}
	return l.world.Plan.OldVersion == 0 && !l.hidesRevisions && len(slots) == len(l.taps)
}

// checkLink checks what package service promises about a change and its Entry.
func (l *workload) checkLink(k *link, w *request) {
	fail := func(p plan.Property, what string) {
		l.world.Fail(p, fmt.Sprintf("%s: %v in cluster %s, after %v", what, k, k.history.cluster.Name, k.parent))
	}
	now, before := k.Entry, k.parent.Entry
	version := max(before.Version, 1)
	if k.change == upgraded {
		version++
	}
	wrongDate := now.Date.Before(before.Date) || now.Date.After(time.Now().Add(time.Second+now.Time)) // log time may be fast
	switch {
	case now.Index < before.Index || (now.Index == before.Index && k.parent.isWrite()) || now.Time < before.Time:
		fail(plan.Forks, "the index or the log time has not advanced")
	case now.Date.IsZero() && !before.Date.IsZero(), wrongDate && !l.world.Plan.Has(plan.ClockJump):
		fail(plan.TimeBounds, fmt.Sprintf("the date has gone from %v to %v", before.Date, now.Date))
	case now.Date.IsZero() && k.isWrite() && l.mustHaveDates():
		fail(plan.TimeBounds, "a command has no date, although no member is an old build")
	case now.Version != version:
		fail(plan.Agreement, "the version has not risen by one with each upgrade")
	case k.change == stamped && now.Version < 2:
		fail(plan.Agreement, "a command has run before its version")
	case k.change == upgraded:
	case w == nil:
		fail(plan.ExactlyOnce, "no client has requested the change")
	case k.change == fired:
	case k.parent.pending && k.parent.due <= now.Time && !l.lazy:
		fail(plan.TimeBounds, "a command has run before a timer that was due")
	case w.history != k.history && k.history.cluster.Origin != serversim.Recovered:
		fail(plan.Forks, fmt.Sprintf("%v\nit took effect in another cluster", w))
	}
}
