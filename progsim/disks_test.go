package progsim_test

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// counter returns a setup in which save stores ever higher counts in one file. Each boot must find the latest
// acknowledged one there, or a higher one.
func counter(save func(path string, count []byte) error, faults ...string) func(*progsim.World) {
	return func(w *progsim.World) {
		w.With(faults...)
		var acknowledged, next uint64
		w.Machine("a", func(dir string) error {
			path := filepath.Join(dir, "count")
			data, _ := os.ReadFile(path)
			if acknowledged > 0 && (len(data) != 8 || binary.BigEndian.Uint64(data) < acknowledged) {
				w.Failf("Durability", "the file has %x, but %d was acknowledged", data, acknowledged)
			}
			w.Repeat(300*time.Millisecond, func(context.Context) error {
				next++
				err := save(path, binary.BigEndian.AppendUint64(nil, next))
				if err == nil {
					acknowledged = next
				}
				return err
			})
			return nil
		})
	}
}

func truncateAndWrite(path string, data []byte) error { return os.WriteFile(path, data, 0o600) }

// A replacement saves a file under another name, and renames it. Each field is a mistake.
type replacement struct{ noFileSync, noDirectorySync, ignoresWriteError, retriesSync, removesFirst bool }

func (r replacement) save(path string, data []byte) error {
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil && !r.ignoresWriteError {
		return err
	}
	if !r.noFileSync {
		err = f.Sync()
	}
	if err != nil && r.retriesSync {
		err = f.Sync()
	}
	if err != nil {
		return err
	}

	if r.removesFirst {
		_ = os.Remove(path)
	}
	if err := os.Rename(f.Name(), path); err != nil || r.noDirectorySync {
		return err
	}
	return syncPath(filepath.Dir(path))
}

// syncPath syncs a file or directory through a read-only descriptor.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

func overwrite(flag int) func(string, []byte) error {
	return func(path string, data []byte) error {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flag, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write(data)
		return errors.Join(err, f.Close())
	}
}

// diskPrograms need kernel.Disks.
var diskPrograms = []testProgram{
	{"kill-after-truncation", "Durability", "the file has ,", counter(truncateAndWrite)},
	{"kill-after-removal", "Durability", "the file has ,", counter(replacement{removesFirst: true}.save)},
	{"replacement", "", "", counter(replacement{}.save, "power-loss", "disk-error")},
	{"no-file-sync", "Durability", "", counter(replacement{noFileSync: true}.save, "power-loss")},
	{"no-directory-sync", "Durability", "", counter(replacement{noDirectorySync: true}.save, "power-loss")},
	{"no-syncs-without-power-loss", "", "", counter(replacement{noFileSync: true, noDirectorySync: true}.save)},
	{"ignored-write-error", "Durability", "", counter(replacement{ignoresWriteError: true}.save, "disk-error")},
	{"retried-sync", "Durability", "the file has 0000000000000000", counter(replacement{retriesSync: true}.save, "disk-error")},
	{"synchronous-writes", "", "", counter(overwrite(os.O_SYNC), "power-loss")},
	{"buffered-writes", "Durability", "", counter(overwrite(0), "power-loss")},
	{"panic-after-disk-error", "No Crash", "on purpose after a disk error", afterDiskError(explode)},
	{"allowed-panic-after-disk-error", "", "", failStop(afterDiskError(explode))},
	{"exit-after-disk-error", "", "", afterDiskError(func() { os.Exit(1) })},
	{"hang-after-disk-error", "No Deadlock", "has seen a disk error", afterDiskError(func() { select {} })},
	{"mutex-after-disk-error", "No Deadlock", "lockTwice", afterDiskError(func() { lockTwice(new(sync.Mutex)) })},
	{"allowed-hang-after-disk-error", "", "", failStop(afterDiskError(func() { select {} }))},
	{"slow-after-disk-error", "", "", afterDiskError(func() { time.Sleep(time.Minute) })},
	{"disk-error-names-its-file", "No Crash", "count.new ",
		afterDiskError(explode)},
	{"registered-twice", "No Crash", "Package variables survive", func(w *progsim.World) {
		registered := false
		w.Machine("a", func(string) error {
			if registered {
				panic("duplicate registration")
			}
			registered = true
			return nil
		})
	}},
	{"absolute-dir", "", "", func(w *progsim.World) {
		w.Machine("a", func(dir string) error { return errors.Join(os.Chdir("/"), readsBack(w, dir)) })
	}},
}

// afterDiskError returns a setup whose machine reacts to each failed save.
func afterDiskError(react func()) func(*progsim.World) {
	return counter(func(path string, data []byte) error {
		err := replacement{}.save(path, data)
		if err != nil {
			react()
		}
		return err
	}, "disk-error")
}

func failStop(setup func(*progsim.World)) func(*progsim.World) {
	return func(w *progsim.World) {
		w.AllowExits()
		setup(w)
	}
}
