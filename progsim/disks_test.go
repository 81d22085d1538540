package progsim_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// boltCounter counts in a bbolt file, and requires that no acknowledged count is lost.
func boltCounter(w *progsim.World, options *bolt.Options) {
	w.With("power-loss", "disk-error", "clock")
	var acknowledged uint64
	w.Machine("db", func(dir string) error {
		db, err := openBolt(filepath.Join(dir, "counter.db"), options)
		if err != nil {
			return err
		}
		increment := func(context.Context) error {
			return db.Update(func(tx *bolt.Tx) error {
				bucket, err := tx.CreateBucketIfNotExists([]byte("counts"))
				if err != nil {
					return err
				}
				n, err := bucket.NextSequence()
				if n <= acknowledged {
					w.Failf("Durability", "the count is %d, but %d was acknowledged", n-1, acknowledged)
				}
				tx.OnCommit(func() { acknowledged = max(acknowledged, n) })
				return errors.Join(err, bucket.Put(fmt.Append(nil, n%50), make([]byte, 300)))
			})
		}
		w.Repeat(200*time.Millisecond, increment)
		w.Eventually("a write succeeds", increment)
		return nil
	})
}

// openBolt creates the file under another name, because bbolt cannot open one whose first write was torn.
func openBolt(path string, options *bolt.Options) (*bolt.DB, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		_ = os.Remove(path + ".new") // if that fails, so may Open
		db, err := bolt.Open(path+".new", 0o600, nil)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(db.Close(), os.Rename(path+".new", path)); err != nil {
			return nil, err
		}
	}
	return bolt.Open(path, 0o600, options)
}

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
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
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
	{"crash-after-disk-error", "", "", counter(func(path string, data []byte) error {
		if err := (replacement{}).save(path, data); err != nil {
			panic(err)
		}
		return nil
	}, "disk-error")},
}
