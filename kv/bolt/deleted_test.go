//go:build unix

package bolt

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func TestSaveToADeletedFileFails(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	d := openDurable(t, file)
	check(t, d.Save([]byte("first")))

	check(t, os.Remove(file))
	if err := d.Save([]byte("second")); !errors.Is(err, osfs.ErrDeleted) {
		t.Errorf("Save returns %v", err)
	}
}

func TestLinkToAnUnmountedVolumeStays(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	check(t, os.Symlink("unmounted/keys", file))

	if _, err := OpenDurable(file); err == nil {
		t.Error("a link without a target is opened as an empty store")
	}
	_, err := os.Readlink(file)
	check(t, err)
}
