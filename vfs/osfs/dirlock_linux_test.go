package osfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestLockOutlivesItsFile(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		path := t.TempDir()
		first := Open
		if readOnly {
			first = OpenReadOnly
		}
		d, err := first(path)
		if err != nil {
			t.Fatal(err)
		}
		_ = os.Remove(filepath.Join(path, lockName)) // a reader creates none

		reader, err := OpenReadOnly(path)
		if errors.Is(err, ErrLocked) == readOnly {
			t.Errorf("read-only: %t; OpenReadOnly returns %v", readOnly, err)
		}
		if err == nil {
			_ = reader.Close()
		}
		if _, err := Open(path); !errors.Is(err, ErrLocked) {
			t.Errorf("read-only: %t; Open returns %v", readOnly, err)
		}
		_ = d.Close()
		open(t, path)
	}
}

func TestProgramMayLockItsOwnDirectory(t *testing.T) {
	path := t.TempDir()
	own, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	flock := func(how int) {
		t.Helper()
		if err := syscall.Flock(int(own.Fd()), how|syscall.LOCK_NB); err != nil {
			t.Fatal(err)
		}
	}

	flock(syscall.LOCK_EX)
	reader, err := OpenReadOnly(path)
	if err != nil {
		t.Fatal(err)
	}
	_ = reader.Close()
	open(t, path)

	flock(syscall.LOCK_UN)
	flock(syscall.LOCK_EX)
}
