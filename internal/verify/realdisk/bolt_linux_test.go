package realdisk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv/bolt"
)

// A replica discards the log that leads to the state in which it finds its engine. That state must therefore be on the
// disk, although a failed commit stays readable in the page cache.
func TestEngineOpensADurableStateAfterAFailedSync(t *testing.T) {
	if unavailable != nil {
		t.Skip(unavailable)
	}
	for _, fs := range fileSystems {
		t.Run(fs.name, func(t *testing.T) {
			d := newDisk(t, fs)
			d.mount()
			name := filepath.Join(d.dir, "keys.db")
			reopen := func() string {
				engine, err := bolt.OpenDurable(name)
				check(t, err)
				defer func() { check(t, engine.Close()) }()
				return string(engine.Saved())
			}

			engine, err := bolt.OpenDurable(name)
			check(t, err)
			check(t, engine.Put([]byte("key"), make([]byte, 64<<10)))
			check(t, errors.Join(engine.Save([]byte("first")), engine.Close()))
			d.unmount()
			d.mount()
			_, err = os.ReadFile(name) // the kernel may now cache the first pages in a larger folio
			check(t, err)

			// bbolt ends a commit with a write to one of the file's first two pages.
			first, _ := d.locate(name, 0)
			second, _ := d.locate(name, int64(os.Getpagesize()))
			engine, err = bolt.OpenDurable(name)
			check(t, err)
			d.set(Faults{Unwritable: []int64{first, second}})
			if err := engine.Save([]byte("second")); !errors.Is(err, syscall.EIO) {
				t.Errorf("a save on unwritable sectors returns %v", err)
			}
			check(t, engine.Close())
			d.set(Faults{})

			afterRestart := reopen()
			d.unmount()
			d.mount()
			if afterReboot := reopen(); afterReboot != afterRestart {
				t.Errorf("the engine has the state %q after a restart, but %q after a reboot", afterRestart, afterReboot)
			}
		})
	}
}
