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
// After a failed save, the checker expects one delay, which doubles with each consecutive failure, and then a retry. Such a
// replica differs from that model in three ways:
//
//	(a) Each kind has its own count of consecutive failures, and its own delay.
//	(b) A failure of either kind cancels the requests for data, and calls for a marker, because the log is still to be compacted.
//	(c) A success of either kind ends the delay of markers.
//
// The checker does not follow these differences exactly. It excuses the following, whether or not the replica is right, and it
// excuses none of it for other state machines:
//
//	function                   excuses
//	excusesPersistentSnapshot  one marker without a reason after each failed save, even during the delay
//	                           any snapshot with data, once the process has led or its host has requested data
//	excusesPersistentBackoff   the delay for any number of failures, once data was requested or such a snapshot has begun
//	excusesPersistentNoRetry   a missing retry after a failed snapshot with data
//	excusesPersistentWait      exceeding SnapshotBytes, until all delays since the last successful save have ended
//
// With replica.Options.SnapshotData, all snapshots have data, and the replica fits the model. The checker does not know that
// option, so it grants these exemptions even then.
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
	markerExcused bool   // a save has failed, and no marker has begun since (b)
	delaysEndAt   uint64 // the tick at which all delays since the last successful save have ended, or zero
}

// snapshot_pace.go and snapshot_requests.go call the next four methods when a snapshot is requested, begins, fails or is saved.

func (p *persistentPace) noteRequest(data bool) {
	if p.on && data {
		p.dataRequested = true
	}
}

func (p *persistentPace) noteBegun(marker bool) {
	if marker {
		p.markerExcused = false
	} else if p.on {
		p.dataBegun = true
	}
}

func (p *persistentPace) noteSaveFailed(delayEndsAt uint64) {
	if p.on {
		p.markerExcused = true
		p.delaysEndAt = max(p.delaysEndAt, delayEndsAt)
	}
}

// noteSaved records a successful save. No delay holds back a marker after it (c).
func (p *persistentPace) noteSaved() { p.delaysEndAt = 0 }

// excusesPersistentSnapshot reports whether replica i may begin a snapshot for which the checker knows no reason.
func (c *Checker) excusesPersistentSnapshot(i int, marker bool) bool {
	r := &c.replicas[i]
	p := &r.pace.persistent

	// A failed snapshot with data calls for a marker (b), which need not wait for that failure's delay (a). The checker does not
	// test which kind has failed, so it also overlooks a marker that ignores the delay after a failed marker.
	if marker && p.markerExcused {
		c.excuse(exempt.MarkerAfterFailedSave)
		return true
	}

	// The checker sees no reason if the latest snapshot has a high enough index. But if that is a marker, a peer or the host may
	// still need data. Only a leader learns of a peer's need, but the replica remembers it after it has stepped down.
	hasLed := r.contact.term != 0 // the checks of reads record there the last term that this process has led
	if p.on && !marker && (hasLed || p.dataRequested) {
		c.excuse(exempt.SnapshotDataForPeers)
		return true
	}
	return false
}

// excusesPersistentBackoff reports whether the delay that replica i announces may follow from another count of failures than
// the checker's. The counts can differ only once a snapshot with data was requested or has begun (a).
func (c *Checker) excusesPersistentBackoff(i int) bool {
	p := &c.replicas[i].pace.persistent
	if p.dataRequested || p.dataBegun {
		c.excuse(exempt.PersistentBackoff)
		return true
	}
	return false
}

// excusesPersistentNoRetry reports whether replica i may begin nothing when the delay after its last failed save ends. That is so
// if the failed snapshot had data: it is no longer wanted (b), and a marker may be in a delay of its own (a).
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
// longer delay of an earlier marker may still be running (a).
func (c *Checker) excusesPersistentWait(i int) bool {
	if c.view.Ticks(i) < c.replicas[i].pace.persistent.delaysEndAt {
		c.excuse(exempt.PersistentRetryDelay)
		return true
	}
	return false
}
