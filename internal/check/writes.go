package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file checks PropertyWritesHaveNews. A write to the log costs an fsync, so a replica must not submit one that the disk
// does not need. In particular, a later commit index alone is not worth a write: it can go with the next one, and after a
// restart the leader supplies it.
//
// For example, a follower has written the entries up to 9 with the commit index 7. A heartbeat moves that to 9, and must cause
// no write. The write of entry 10 then carries the commit index 9.

// writtenState holds the values that a write repeats unless they have changed, as of the last write of one process.
type writtenState struct {
	hard core.HardState
	// keep and keepBytes tell the storage which compacted entries to keep for lagging followers; see replica.Write.Keep.
	keep      core.Index
	keepBytes uint64
}

// checkSubmit records a write of replica i for the checks of snapshots and of acknowledgements, and checks that it is true and needed.
func (c *Checker) checkSubmit(i int, w *replica.Write) *violation {
	r := &c.replicas[i]
	r.told.submitted = w.Seq
	r.stored.noteWrite(w)
	if from := replacesFrom(w); from != 0 {
		r.replaced.note(from, r.core.Status().Term) // w may remove the entries from that index on
	}
	if w.PublishSet {
		r.pace.notePublish(w.Seq)
	}
	if w.HardStateSet {
		if v := c.checkHardState(i, &w.HardState); v != nil {
			return v
		}
	}
	return c.checkWriteHasNews(i, w)
}

// checkWriteHasNews checks that w has a purpose: it changes more than the commit index, or it is a read of entries (Fetch).
func (c *Checker) checkWriteHasNews(i int, w *replica.Write) *violation {
	r := &c.replicas[i]

	before := r.written
	if w.HardStateSet {
		r.written.hard = w.HardState
	}
	r.written.keep = w.Keep
	r.written.keepBytes = w.KeepBytes

	before.hard.Commit = r.written.hard.Commit // leave the commit index out of the comparison
	if r.written != before || w.ChangesLog() || w.Fetch != nil {
		return nil
	}

	// No leader supplies the commit index to a replica that was removed, and it must not forget its removal. The test covers
	// every replica outside its own configuration, so it also excuses one that has not joined yet.
	if conf := r.core.Configuration(); !spec.Has(&conf, r.id) {
		return c.excuse(exempt.RemovedReplicaWrite)
	}
	return c.violation(i, PropertyWritesHaveNews,
		"write %d has no news but the commit index %d", w.Seq, r.written.hard.Commit)
}
