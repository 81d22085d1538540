package wal

import "strings"

// The meta, the record in the vote files, has the term, the vote and the range of segments. If an operator puts back old vote
// files, the replica could vote twice. Recovery notices that if the log has since grown by a segment, and refuses to start.
//
// A new segment gets its first frame, then a meta that names it, and only then further frames. The meta and each frame also have
// the boot number, which every completed recovery raises. Say that the meta names segments 1 to 3, and that segment 4 exists:
//
//	segment 4 has               the meta's boot   what has happened                                   the meta is
//	only its first frame        any               a crash came before the meta named the segment      current
//	further frames, of boot 5   6 or more         a recovery gave the segment up, stored its boot,    current
//	                                              and crashed before it removed the file
//	further frames, of boot 5   5 or less         a later meta has named the segment                  outdated
//
// If the meta is current, the last step of recovery removes segment 4.

// checkMetaIsCurrent returns an error if the log continues beyond the segments that the meta names. It writes nothing.
func (r *recovery) checkMetaIsCurrent() error {
	l := r.log
	for _, name := range r.names {
		// This pass over the names has a second job: no new snapshot may take the number of one that was set aside
		// (unclaimed.go), or setting it aside too would replace that file.
		if original, ok := strings.CutPrefix(name, unclaimedPrefix); ok {
			n, _ := snapshotNumber(original)
			l.shared.lastFile = max(l.shared.lastFile, n)
		}

		// In phaseCut, an unfinished recovery may have given up the later segments, so their frames prove nothing.
		n, ok := segmentNumber(name)
		if !ok || n <= l.meta.lastSegment || l.meta.phase == phaseCut {
			continue
		}
		data, err := readAll(l.dir, name)
		if err != nil {
			return err
		}

		// headersFrom yields the readable headers from the second block on, so each belongs to a frame after the first, which
		// is at offset zero. The boot number separates the last two rows of the table.
		for f := range r.frames().headersFrom(n, data, l.block) {
			if f.offset > 0 && f.boot >= uint64(l.meta.boot) {
				return &DamageError{metaNames[0], 0, "it is older than " + name,
					"put back the files that were replaced by earlier copies; if they are lost, " + nextReplace}
			}
		}
	}
	return nil
}
