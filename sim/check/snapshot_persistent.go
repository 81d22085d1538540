package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
)

// This file has the exemptions from PropertySnapshotPace for a replica.Persistent state machine, which keeps its state on its
// own disk. Its replica takes two kinds of snapshot:
//
//	kind       contains   is taken
//	marker     no data    to compact the log
//	with data  the state  when a peer or the host needs a copy
//
// The replica follows three rules about failed saves:
//
//  1. Each kind has its own count of failures in a row, and its own delay: 2 election timeouts, doubled for each further failure.
//  2. A failure of either kind cancels the requests for data, and calls for a marker, because the log is still to be compacted.
//  3. A success of either kind ends the delay of markers.
//
// But with replica.Options.SnapshotData, it takes no markers, and has one count and one delay like any other replica. The checker
// does not know that option. It keeps one count for both kinds, and only the delay of the last failure. The invariant is that
// the functions below excuse at least the differences between that model and the replica, and nothing for other state
// machines. They excuse more: any snapshot with data once the process has led, and with SnapshotData any missing retry.
//
// For example, let the election timeout be 10 ticks. Without the exemptions, each of the last four rows would be a violation:
//
//	tick  the replica                                        the checker's model           excused by
//	 10   fails a marker for the third time, and waits 80    agrees
//	 11   begins a snapshot with data for a peer             knows no reason               excusesPersistentSnapshot
//	 12   fails that for the first time, and waits 20        expects 160, for the fourth   excusesPersistentBackoff
//	 32   begins nothing, because data is no longer wanted   expects a retry               excusesPersistentNoRetry
//	 40   is over SnapshotBytes, but markers wait until 90   expects a snapshot            excusesPersistentWait

// persistentPace is the state of these exemptions for one process. It is zero unless the state machine is Persistent.
type persistentPace struct {
	// OnPersistent sets these two when the process starts. resumedIndex is the last entry that the state machine has on its
	// disk then, which may be ahead of the log.
	on           bool
	resumedIndex core.Index

	dataRequested bool   // the host has requested a snapshot with data, at any time
	dataBegun     bool   // a snapshot with data has begun, at any time
	markerWanted  bool   // a save has failed, and no marker has begun since (rule 2)
	delaysEndAt   uint64 // the tick at which all delays since the last successful save have ended, or zero
}

func (p *persistentPace) noteRequest(data bool) {
	if p.on && data {
		p.dataRequested = true
	}
}

func (p *persistentPace) noteBegun(marker bool) {
	if marker {
		p.markerWanted = false
	} else if p.on {
		p.dataBegun = true
	}
}

func (p *persistentPace) noteSaveFailed(delayEndsAt uint64) {
	if p.on {
		p.markerWanted = true
		p.delaysEndAt = max(p.delaysEndAt, delayEndsAt)
	}
}

// noteSaved records a successful save. No delay holds back a marker after it (rule 3).
func (p *persistentPace) noteSaved() { p.delaysEndAt = 0 }

// excusesPersistentSnapshot reports whether replica i may begin a snapshot for which the checker knows no reason.
func (c *Checker) excusesPersistentSnapshot(i int, marker bool) bool {
	r := &c.replicas[i]
	p := &r.pace.persistent

	// When a snapshot with data has failed, the checker expects a delay. But that delay does not apply to markers (rule 1),
	// so the marker of rule 2 may begin at once. This also excuses a marker that ignores the delay after a failed marker.
	if marker && p.markerWanted {
		c.excuse(exempt.MarkerAfterFailedSave)
		return true
	}

	// The checker takes any snapshot with a high enough index to satisfy a peer or a request, but a marker does not satisfy
	// one that needs data. The replica remembers such a need even after it has stopped leading.
	hasLed := r.contact.term != 0 // the last term that this process has led
	if p.on && !marker && (hasLed || p.dataRequested) {
		c.excuse(exempt.SnapshotDataForPeers)
		return true
	}
	return false
}

// excusesPersistentBackoff reports whether the delay that replica i announces may follow from another count of failures than
// the checker's. The counts can differ only once the replica has had to do with both kinds (rule 1).
func (c *Checker) excusesPersistentBackoff(i int) bool {
	p := &c.replicas[i].pace.persistent
	if p.dataRequested || p.dataBegun {
		c.excuse(exempt.PersistentBackoff)
		return true
	}
	return false
}

// excusesPersistentNoRetry reports whether replica i may begin nothing when the delay after its last failed save ends. That is so
// if the failed snapshot had data: it is no longer wanted (rule 2), and a marker may be in a delay of its own (rule 1).
func (c *Checker) excusesPersistentNoRetry(i int) bool {
	p := &c.replicas[i].pace
	failedHadData := !p.own.marker // own is the snapshot that began last, so it is the one that has failed
	if p.persistent.on && failedHadData {
		c.excuse(exempt.PersistentDataRetry)
		return true
	}
	return false
}

// excusesPersistentWait reports whether replica i may put off a snapshot although the delay of its last failure has ended. The
// longer delay of an earlier marker may still be running (rule 1).
func (c *Checker) excusesPersistentWait(i int) bool {
	if c.view.Ticks(i) < c.replicas[i].pace.persistent.delaysEndAt {
		c.excuse(exempt.PersistentRetryDelay)
		return true
	}
	return false
}
