package system

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func TestReservedLogStaysLockedBetweenLoans(t *testing.T) {
	path := t.TempDir()
	release, err := Reserve(path)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		dir, err := OpenLog(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := OpenLog(path); !errors.Is(err, osfs.ErrLocked) {
			t.Errorf("a second loan: %v", err)
		}
		if err := dir.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Reserve(path); !errors.Is(err, osfs.ErrLocked) {
			t.Errorf("a second reservation: %v", err)
		}
	}
	if err := errors.Join(release(), release()); err != nil {
		t.Fatal(err)
	}
	dir, err := OS{}.OpenLog(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := dir.Close(); err != nil {
		t.Error(err)
	}
}
