package hardware

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func TestLogIsLockedUntilCloseOrDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(Options{})
		p := d.Start("/1")
		if d.Intrude("/2") != nil {
			t.Error("there is an intruder, but no lock")
		}
		log := must(p.OpenLog("/1/log"))
		if _, err := p.OpenLog("/1/log"); !errors.Is(err, osfs.ErrLocked) {
			t.Errorf("a second open: %v", err)
		}
		must(0, log.Close())
		must(p.OpenLog("/1/log"))
		intruder := d.Intrude("/2")
		p.Kill(false)
		if _, err := intruder.OpenLog("/2/log"); !errors.Is(err, osfs.ErrLocked) || intruder.Changed() {
			t.Errorf("the intruder's open: %v; changed: %t", err, intruder.Changed())
		}
		must(0, intruder.ReplaceFile("/2/f", []byte("x")))
		if !intruder.Changed() {
			t.Error("a write went unnoticed")
		}
		must(d.Start("/3").OpenLog("/3/log"))
	})
}
