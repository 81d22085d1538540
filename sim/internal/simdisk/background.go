package simdisk

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A server lets its log preallocate segments, write marks and remove files on other goroutines. Here such a task runs as a
// whole: when the simulator chooses, or else when the log waits for it. A crash may still end it at any file operation.

// Threads selects the options of package wal that move work to other goroutines.
type Threads struct{ Background, Lock, DefersRemoval bool }

// A task is a function that the log has passed to wal.Options.Background. run is nil once it has begun.
type task struct{ run func() }

// optionsOn returns the options of a log on files.
func (d *Disk) optionsOn(files *vfs.Mem) wal.Options {
	o := d.Options
	o.DefersRemoval = d.Threads.DefersRemoval
	if d.Threads.Lock {
		o.Lock = new(lock)
	}
	if !d.Threads.Background {
		return o
	}

	o.Background = func(run func()) (wait func()) {
		t := &task{run}
		if files == d.Files { // the tasks of a log on a copy run only when it waits
			d.tasks = append(d.tasks, t)
		}
		return func() { d.runTask(files, t) }
	}
	return o
}

func (d *Disk) runTask(files *vfs.Mem, t *task) {
	run := t.run
	if run == nil {
		return
	}
	t.run = nil
	d.tasks = slices.DeleteFunc(d.tasks, func(other *task) bool { return other == t })

	// A failed preallocation may begin again, so its cost does not follow from the writes, as an IOBudget requires.
	work := files.Work
	run()
	files.Work = work
}

// Tasks returns the number of background tasks that have not run yet.
func (d *Disk) Tasks() int { return len(d.tasks) }

// RunTask runs one of those.
func (d *Disk) RunTask(i int) { d.runTask(d.Files, d.tasks[i]) }

// RemovalDue reports whether log, which is open on d, has left obsolete files to its host.
func (d *Disk) RemovalDue(log *wal.Log) bool {
	return d.Threads.DefersRemoval && log.Usage().Discarded != d.removed
}

// RemoveObsolete removes those files.
func (d *Disk) RemoveObsolete(log *wal.Log) error {
	discarded := log.Usage().Discarded
	err := log.RemoveObsolete()
	if err == nil {
		d.removed = discarded
	}
	return err
}

// A lock is a mutex for a single thread. It panics where a real one would deadlock or panic.
type lock struct{ held bool }

func (l *lock) Lock() {
	if l.held {
		panic("the log waits for its Options.Lock while it holds that")
	}
	l.held = true
}

func (l *lock) Unlock() {
	if !l.held {
		panic("the log releases its Options.Lock without holding that")
	}
	l.held = false
}
