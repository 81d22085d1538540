//go:build linux

// Package stores has what the tests of the embedded stores share: their switches, and the precautions of a careful program.
package stores

import (
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// Sync is false with NO_SYNC=1 in the environment. A test must then fail.
var Sync = os.Getenv("NO_SYNC") == ""

// Check runs progsim.CheckStore. The environment variable WITHOUT lists faults to turn off.
//
// All three stores trust what they read from the page cache, and can lose data if that is not on the disk. Unless
// CARELESS=1, the process therefore exits when a write fails, and each start makes the cache agree with the disk.
func Check[DB any](t *testing.T, s progsim.Store[DB]) {
	if os.Getenv("CARELESS") == "" {
		s = careful(s)
	}
	progsim.Run(t, 3, func(w *progsim.World) {
		w.Without(strings.Fields(os.Getenv("WITHOUT"))...)
		progsim.CheckStore(w, s)
	})
}

func careful[DB any](s progsim.Store[DB]) progsim.Store[DB] {
	wrapped := s
	wrapped.Open = func(dir string) (db DB, err error) {
		if err := settle(dir); err != nil {
			return db, err
		}
		return s.Open(dir)
	}
	wrapped.Put = func(db DB, key, value []byte) error { return exitUnlessNil(s.Put(db, key, value)) }
	if s.Delete != nil {
		wrapped.Delete = func(db DB, key []byte) error { return exitUnlessNil(s.Delete(db, key)) }
	}
	return wrapped
}

func exitUnlessNil(err error) error {
	if err != nil {
		log.Fatal(err)
	}
	return nil
}

// settle syncs what a killed process has left unsynced, and drops from the cache what a failed sync has left unwritten.
func settle(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
