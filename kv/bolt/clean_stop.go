package bolt

import "os"

// A cached page of a durable file can differ from the disk only after a failed commit, so a start evicts the file from the page
// cache; see evict. That would leave every replica cold after a rolling restart. So an engine that closes without any failure leaves
// a note, and the next start removes the note and keeps the cache.
//
//	what follows the clean stop             why the next start is safe
//	nothing, or only reads                  every write was synced, so the cache agrees with the disk
//	a start, and then a failure or a kill   that start has removed the note
//	a write by another program or build     the note has the file's inode, size and time of change, which no longer match
//	a reboot                                the cache is empty, so it does not matter whether the note has survived
//
// The note therefore needs no sync, and a failure to write it costs only the cache.

// cleanSuffix is appended to the name of an engine's file to name the note.
const cleanSuffix = ".clean"

// maybeNoteCleanStop writes the note for f, whose name is given, unless its cached pages may differ from the disk. f must still be
// open, so that no other engine can have written to it, and must get no further write.
func (f *file) maybeNoteCleanStop(name string) {
	if !f.durable || f.saves == 0 || f.commitFailed || f.stuck || f.dir.Check() != nil {
		return
	}
	if stamp := changeStamp(name); stamp != "" {
		_ = os.WriteFile(name+cleanSuffix, []byte(stamp), 0o600)
	}
}

// takeCleanStop removes the note for a file, and reports whether there was one that still holds.
func takeCleanStop(name string) bool {
	note, readErr := os.ReadFile(name + cleanSuffix)
	removeErr := os.Remove(name + cleanSuffix)
	return readErr == nil && removeErr == nil && len(note) > 0 && string(note) == changeStamp(name)
}
