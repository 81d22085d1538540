package bolt

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// synctest.Test fails if the goroutine outlives the commit.
func TestWriteBackEndsWithItsCommit(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	synctest.Test(t, func(t *testing.T) {
		if err := writeBackDuring(file, func() error {
			time.Sleep(3 * writeBackPeriod)
			return os.ErrInvalid
		}); !errors.Is(err, os.ErrInvalid) {
			t.Errorf("the commit's error is lost: %v", err)
		}

		err := guarded(file.Name(), nil, func() error { return writeBackDuring(file, func() error { panic("corrupt") }) })
		if err == nil {
			t.Error("the commit's panic is lost")
		}
	})
}
