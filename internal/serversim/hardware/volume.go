package hardware

import (
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A Volume holds the files of the logs at and below a path within the data directory, as far as they fit. It has space for
// snapshotsHeld copies of the largest snapshot so far, as if its operator enlarged it with the state, and for LogBytes more.
// That grows to SegmentsHeld times the largest segment so far, because a large write gets a segment of its own size.
// A product that divides that space well never stops for lack of it. The other files take no space.
type Volume struct {
	Path     string
	LogBytes int64
	// Fixed limits the volume to LogBytes, for a directory that should hold no log and no snapshots.
	Fixed bool
}

// snapshotsHeld are the latest snapshot, the next one, and an older one that a follower is receiving.
const snapshotsHeld = 3

// SegmentsHeld is the number of segments that the manual requires.
const SegmentsHeld = 6

// ampleBytes is the free space outside the volumes.
const ampleBytes = 1 << 30

func (v *Volume) holds(path string) bool { return strings.HasPrefix(path+"/", v.Path+"/") }

// free returns the space that is left at a path within the data directory. The caller holds the disk's lock.
func (d *Disk) free(path string) int64 {
	for _, v := range d.options.Volumes {
		if !v.holds(path) {
			continue
		}

		free := max(v.LogBytes, SegmentsHeld*d.largestSegment) + snapshotsHeld*d.largestSnapshot
		if v.Fixed {
			free = v.LogBytes
		}
		for name, log := range d.logs {
			if v.holds(name) {
				free -= log.Used()
			}
		}
		return free
	}
	return ampleBytes
}

// claim returns an error if the file cannot grow to a size. The caller holds the disk's lock.
func (f *file) claim(size int64) error {
	d := f.p.disk
	before, _ := f.file.Size() // the operation itself fails if the file is closed
	if size <= before {
		return nil
	}

	switch name := path.Base(f.path); {
	case strings.HasPrefix(name, "snapshot-"):
		d.largestSnapshot = max(d.largestSnapshot, size)
	case strings.HasPrefix(name, "log-"):
		d.largestSegment = max(d.largestSegment, size)
	}
	if size-before <= d.free(f.path) {
		return nil
	}

	err := errors.Join(vfs.ErrFull, syscall.ENOSPC)
	f.p.noteError(allocates, err)
	return &fs.PathError{Op: "write", Path: f.path, Err: err}
}
