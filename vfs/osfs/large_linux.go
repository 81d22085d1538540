package osfs

import (
	"os"
	"syscall"
	"time"
)

// Freeing the blocks of a large file takes about a second per gigabyte, during which the syncs of other files wait too.
// A file of more than largeBytes therefore loses its name at once, and its blocks in steps. That includes the log's
// segments, of which a compaction may remove dozens, so only one file is freed at a time.
const (
	largeBytes = 2 << 20
	stepBytes  = 1 << 20
	// A file system that discards freed blocks keeps the disk busy for the whole step, so the pause grows with it.
	pauseFactor = 3
	pauseMin    = time.Millisecond
	pauseMax    = 10 * time.Millisecond
)

// removeGradually removes a file, and frees the blocks of a large one in the background. Close waits for that.
func (d *Dir) removeGradually(name string) error {
	if regular, size, err := d.statAt(name); err != nil || !regular || size <= largeBytes {
		return d.removeAt(name)
	}
	f, err := d.openAt(name, os.O_RDWR|syscall.O_NOFOLLOW)
	if err != nil {
		return d.removeAt(name)
	}
	if err := d.removeAt(name); err != nil {
		_ = f.Close() // nothing was written
		return err
	}
	d.unfreed.Add(1)
	d.freeing.Go(func() {
		defer d.unfreed.Add(-1)
		d.freeingOne <- struct{}{}
		defer func() { <-d.freeingOne }()
		defer f.Close() // which frees whatever is left
		// A crash must not bring the file back with a part missing.
		if d.syncApart() != nil {
			return
		}
		for size := unsharedSize(f) - stepBytes; size > 0 && !d.closing.Load(); size -= stepBytes {
			began := time.Now()
			if f.Truncate(size) != nil {
				return
			}
			time.Sleep(pauseAfter(time.Since(began), d.unfreed.Load()))
		}
	})
	return nil
}

// pauseAfter returns the pause after a step, given how many files remain to be freed. It is short while another one waits,
// so that they do not pile up.
func pauseAfter(step time.Duration, unfreed int32) time.Duration {
	if unfreed > 1 {
		return pauseMin
	}
	return min(max(pauseFactor*step, pauseMin), pauseMax)
}

// syncApart syncs the directory through a descriptor of its own, so that Dir.Sync still sees any error.
func (d *Dir) syncApart() error {
	dir, err := d.reopen()
	if err != nil {
		return err
	}
	defer dir.Close()
	return syncDir(dir)
}

// unsharedSize returns the size of f if it has no name and nobody else has it open, and otherwise zero. A backup may
// have linked or opened it.
func unsharedSize(f *os.File) int64 {
	var s syscall.Stat_t
	fd := f.Fd()
	if syscall.Fstat(int(fd), &s) != nil || s.Nlink != 0 {
		return 0
	}
	// The kernel grants a write lease only to the sole user of a file.
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETLEASE, syscall.F_WRLCK); errno != 0 {
		return 0
	}
	_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETLEASE, syscall.F_UNLCK) // closing ends it too
	return s.Size
}
