package check

import "github.com/seaworthy-raft/seaworthy/core"

// OnPersistent must be called after OnKept if the state machine of replica i is a replica.Persistent. It stays at
// applied even if that is ahead of the log.
func (c *Checker) OnPersistent(i int, applied core.EntryID) {
	if c.off {
		return
	}
	if applied.Index > c.replicas[i].core.Status().Applied {
		c.report(c.checkState(i, applied, "resumes from"))
	}
}

// OnRestoreSkipped replaces OnInstall if the state machine of replica i is ahead of the snapshot.
func (c *Checker) OnRestoreSkipped(i int) { c.replicas[i].stored.noteRestoreDone() }
