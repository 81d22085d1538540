package hardware

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

func TestSuccessorGetsOnlyCommittedState(t *testing.T) {
	first, second := filepath.Join(t.TempDir(), "1"), filepath.Join(t.TempDir(), "2")
	synctest.Test(t, func(t *testing.T) {
		d := New(Options{WaitAnywhere: true})
		p := d.Start("/1")
		release, err := p.OpenState(first)
		must(0, err)
		file := filepath.Join(first, "f")
		commit := func(text string) error {
			return system.At(file).Commit(file, func() error { return os.WriteFile(file, []byte(text), 0o600) })
		}
		must(0, commit("committed"))
		end := d.Begin(Full)
		if err := commit("full"); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("a commit on a full disk: %v", err)
		}
		end()
		p.Kill(true)
		if commit("dead") == nil {
			t.Error("a killed process has committed")
		}
		must(0, os.Remove(file))
		releaseSecond, err := d.Start("/2").OpenState(second)
		must(0, err)
		defer releaseSecond()
		if got, err := os.ReadFile(filepath.Join(second, "f")); string(got) != "committed" {
			t.Errorf("the successor reads %q: %v", got, err)
		}
		release()
		if _, err := os.Stat(first); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory remains: %v", err)
		}
	})
}
