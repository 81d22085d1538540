package sim

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// allTriggers lists the triggers that a fault may wait for.
var allTriggers = func() (all [triggerTimeoutNow]trigger) {
	for i := range all {
		all[i] = trigger(i + 1)
	}
	return all
}()

// A triggerWait waits for a trigger. Drivers embed it to implement ambusher and writeObserver.
type triggerWait struct {
	armed     trigger
	countdown int
	pending   bool // the trigger has occurred
	chosen    int  // the replica at which it occurred
}

// arm draws a trigger from moments, and how many of its occurrences to skip.
func (a *triggerWait) arm(w *world, st choice.Stream, moments []trigger) {
	a.armed = moments[w.source.Choose(st, len(moments))]
	a.countdown = w.source.Choose(st, 8)
	if a.armed >= triggerMembers {
		a.countdown /= 4 // these are rare
	}
}

// disarm stops waiting.
func (a *triggerWait) disarm() { a.armed, a.pending = triggerNone, false }

// saw records that a trigger has occurred at a replica. The driver acts later, because the replica is in the middle of
// a step.
func (a *triggerWait) saw(t trigger, h *host) {
	if a.armed != t {
		return
	}
	if a.countdown > 0 {
		a.countdown--
		return
	}
	a.armed = triggerNone
	a.pending, h.w.ambushDue = true, true
	a.chosen = h.index
}

// sawWrite checks whether a write is the awaited trigger.
func (a *triggerWait) sawWrite(h *host, wr *replica.Write) {
	if h.writeIs(a.armed, wr) {
		a.saw(a.armed, h)
	}
}

// writeIs reports whether a write of this host is the trigger t.
func (h *host) writeIs(t trigger, wr *replica.Write) (is bool) {
	switch t {
	case triggerEntries:
		is = len(wr.Entries) > 0 && h.role.role != core.RoleLeader
	case triggerVote:
		is = wr.HardStateSet && wr.HardState.Vote != 0 && wr.HardState.Vote != h.id
	case triggerTruncate:
		is = wr.Truncate != 0
	case triggerChunk:
		is = wr.ChunkSet
	case triggerInstall:
		is = wr.ChunkSet && wr.Chunk.Last
	case triggerPublish:
		is = wr.PublishSet
	case triggerUnsynced:
		unsynced := 1
		machines := h.w.machines()
		for i := range h.w.hosts {
			o := &h.w.hosts[i].writes
			if i != h.index && o.appended > o.synced {
				unsynced++
			}
		}
		is = 2*unsynced > bits.OnesCount64(machines)
	case triggerMembers, triggerJoint:
		is = bringsMembers(wr, t == triggerJoint)
	}
	return is
}

// bringsMembers reports whether a write contains a configuration or, if joint is set, a joint configuration.
func bringsMembers(wr *replica.Write, joint bool) bool {
	for i := range wr.Entries {
		if e := &wr.Entries[i]; e.Kind == core.EntryConfiguration {
			if !joint {
				return true
			}
			if c, err := confchange.Decode(e.Data); err == nil && c.IsJoint() {
				return true
			}
		}
	}
	return false
}
