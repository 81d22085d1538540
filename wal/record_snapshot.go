package wal

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Recovery has chosen the snapshot from which the replica starts, r.snapshot. This file makes the disk agree with that choice.
// l.image is the log as its files describe it: latest is the snapshot that its records name, and its base is the entry before
// its first one.
//
// The invariant is that a snapshot's file is durable before a record names it. Say that the log has entries 101 to 150 and names
// a corrupt snapshot at 100, and that recovery has chosen an intact one at 200:
//
//	syncAdoptedSnapshot   syncs the file of snapshot 200
//	recordSnapshot        writes one frame: "the latest snapshot is 200", and "the log is empty, and continues after 200"

// logNamesSnapshot reports whether the log already names the chosen snapshot. The file number alone does not tell: the named file
// may turn out to hold another intact snapshot, which recovery may then choose.
func (r *recovery) logNamesSnapshot() bool {
	named := &r.log.image.latest
	return r.snapshot.file == named.file && r.snapshot.Same(&named.Snapshot)
}

// syncAdoptedSnapshot makes the chosen snapshot durable, unless it has no file or the log already names it. The previous
// process may have crashed before it synced that file. Recovery is about to remove the earlier snapshots, so a power loss
// would leave none.
//
// An fsync is useless after one that has failed, but a process removes a snapshot whose fsync fails. If it could not, a power
// loss may yet corrupt the file, and the next recovery reports that like any corrupt snapshot.
func (r *recovery) syncAdoptedSnapshot() error {
	if r.snapshot.file == 0 || r.logNamesSnapshot() {
		return nil
	}

	f, err := r.log.dir.Open(snapshotName(r.snapshot.file))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// recordSnapshot makes the files agree with start, the state from which the replica starts. If they differ, it writes and syncs
// one frame that names the chosen snapshot, or resets the log to it, or both. Missing must already be durable.
func (r *recovery) recordSnapshot(start *core.State) error {
	l := r.log

	var content []byte
	if !r.logNamesSnapshot() {
		content = appendLatest(content, &r.snapshot)
	}

	// A replica that starts without entries appends right after its snapshot, so the log in the files must end there too. A
	// reset record empties the log, and makes the snapshot's last entry its base. A log with a hole, whose base has an
	// unknown term, needs one even if its end is correct, because nothing else gives the next recovery that term.
	var reset replica.Write
	startsEmpty := len(start.Entries) == 0 && start.Evicted == nil
	if startsEmpty && (l.image.hole || l.image.last() != atSnapshot(&r.snapshot.Snapshot)) {
		reset = replica.Write{Reset: true, ResetTo: r.snapshot.Snapshot}
		content = appendWrite(content, &reset)
	}
	if len(content) == 0 {
		return nil
	}

	if !l.fits(len(content)) {
		if err := l.rotate(len(content), r.prepareSegment); err != nil {
			return err
		}
	}

	// Bring the image in line with the frame. apply makes the chosen snapshot the named one. If no reset was needed, the write
	// is zero, and changes nothing else.
	l.image.apply(&reset, &r.snapshot)
	l.image.hole = false
	if err := l.writeFrame(content); err != nil {
		return err
	}
	return l.syncSegment()
}
