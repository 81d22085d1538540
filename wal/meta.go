package wal

// The meta is the one record that the log overwrites in place. It holds the hard state, the range of segments, and the number
// of a frame that is known to be durable; format.go has its layout. A power loss may tear a write in place, and a replica that
// has forgotten its vote could vote twice. So the meta is stored in two files, with two copies in each. The invariant is:
//
//	A file is written only while the other one is durable.
//
// Each new meta has a higher number, and recovery uses the highest that it can read. From number 7 to number 8:
//
//	step           vote-0          vote-1          after a power loss, recovery uses
//	write vote-0   7, 8 or torn    7               7 or 8; no message has mentioned the vote in 8 yet, so both are safe
//	sync vote-0    8               7               8
//	write vote-1   8               7, 8 or torn    8
//	sync vote-1    8               8               8, even if one file is corrupted later
//
// Sync returns only after the last step. Until the second step, vote-0 may be overwritten with further metas. mark.go adds
// writes that keep the same invariant, and recover_meta.go completes a sequence that a crash has interrupted.

// metaNames are the names of the meta files, in the order in which they are written.
var metaNames = [2]string{"vote-0", "vote-1"}

// writeMeta makes l.meta durable in both files, as a new meta that also records the last durable frame.
func (l *Log) writeMeta() error {
	l.advanceMeta()
	l.metaUnsynced = true
	if err := l.writeMetaFile(0); err != nil {
		return err
	}

	// Sync writes a meta after every MiB of frames, to record that they are durable. That MiB is counted anew from here.
	l.marks.offset = l.offset
	return l.syncMeta()
}

// advanceMeta gives l.meta the next number, and notes the last durable frame in it. It writes nothing.
func (l *Log) advanceMeta() {
	l.meta.number++
	l.meta.durable = l.synced

	// The image may include writes that are not durable yet. Recovery therefore uses lastEntry only after a clean shutdown.
	l.meta.lastEntry = l.image.end()
}

// writeMetaFile writes l.meta to file i, without a sync.
func (l *Log) writeMetaFile(i int) error {
	// A background task may be in the middle of the four steps.
	if err := l.awaitMark(); err != nil {
		return err
	}

	_, err := l.metaFiles[i].WriteAt(l.meta.encode(nil), 0)
	return err
}

// syncMeta takes the last three steps, after l.meta has been written to the first file.
func (l *Log) syncMeta() error {
	if err := l.metaFiles[0].Sync(); err != nil {
		return err
	}
	if err := l.writeMetaFile(1); err != nil {
		return err
	}

	// If the last sync fails, so does the Open, Append, Sync, Trim or Close that needs it, and nothing more is written.
	l.metaUnsynced = false
	return l.metaFiles[1].Sync()
}
