package progsim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// crossesTheDisk moves files between dir and the temporary directory, which only works if the disk can lose nothing.
func crossesTheDisk(want error, faults ...string) func(*progsim.World) {
	return func(w *progsim.World) {
		w.With(faults...)
		w.Machine("a", func(dir string) error {
			inside := filepath.Join(dir, "f")
			outside := filepath.Join(os.TempDir(), "f")
			w.Repeat(time.Second, func(context.Context) error {
				for _, move := range []func(from, to string) error{os.Rename, os.Link} {
					for _, paths := range [][2]string{{inside, outside}, {outside, inside}} {
						_ = os.Remove(paths[1])
						if err := os.WriteFile(paths[0], nil, 0o600); err != nil {
							return err
						}
						if err := move(paths[0], paths[1]); !errors.Is(err, want) {
							w.Failf("Boundary", "from %s to %s: %v", paths[0], paths[1], err)
						}
					}
				}
				return nil
			})
			return nil
		})
	}
}

// saveUnnamed links a file of O_TMPFILE, which is on the disk although its source is in /proc.
func saveUnnamed(path string, data []byte) error {
	f, err := os.OpenFile(filepath.Dir(path), unix.O_TMPFILE|os.O_WRONLY, 0o600)
	if err != nil {
		return replacement{}.save(path, data) // the real file system lacks it
	}
	defer f.Close()

	_, err = f.Write(data)
	_ = os.Remove(path + ".new")
	source := fmt.Sprint("/proc/self/fd/", f.Fd())
	err = errors.Join(err, unix.Linkat(unix.AT_FDCWD, source, unix.AT_FDCWD, path+".new", unix.AT_SYMLINK_FOLLOW), f.Sync())
	if errors.Is(err, syscall.EXDEV) {
		panic(err)
	} else if err != nil {
		return err
	}
	return errors.Join(os.Rename(path+".new", path), f.Sync())
}

// changesTestdata tries to change the package's real files. Each call would be harmless if it succeeded.
func changesTestdata(w *progsim.World) {
	w.Machine("a", func(dir string) error {
		_, write := os.OpenFile("testdata/config", os.O_RDWR, 0)
		_, create := os.OpenFile("testdata/config", os.O_CREATE|os.O_EXCL, 0o600)
		_, read := os.ReadFile("testdata/config")
		rename := os.Rename("testdata/config", "testdata/config")
		link := os.Link("testdata/config", filepath.Join(dir, "config"))
		remove := unix.Unlink("testdata/missing")
		if !errors.Is(write, syscall.EROFS) || !errors.Is(rename, syscall.EROFS) || !errors.Is(remove, syscall.EROFS) ||
			!errors.Is(link, syscall.EXDEV) || create == nil || read != nil || os.MkdirAll("testdata", 0o700) != nil {
			w.Failf("Testdata", "%v", errors.Join(write, create, read, rename, link, remove))
		}
		return nil
	})
}

// wipesItself removes its whole directory, as a replica does that starts afresh.
func wipesItself(w *progsim.World) {
	w.With("power-loss")
	w.Machine("a", func(dir string) error {
		w.Repeat(time.Second, func(context.Context) error {
			err := os.RemoveAll(dir)
			time.Sleep(time.Second)
			return errors.Join(err, os.MkdirAll(dir, 0o700))
		})
		return nil
	})
}

// separateDescriptors has writers that each open one file, and fill and sync a part of it. Linux reports a failed
// writeback to all of them.
func separateDescriptors(w *progsim.World) {
	w.With("disk-error")
	w.Without("partition", "delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
	w.Machine("a", func(dir string) error {
		write := func(data []byte, off int64) {
			f, err := os.OpenFile(filepath.Join(dir, "f"), os.O_CREATE|os.O_RDWR, 0o600)
			if err != nil {
				return
			}
			defer f.Close()

			_, err = f.WriteAt(data, off)
			if errors.Join(err, f.Sync()) != nil {
				return
			}
			got := make([]byte, len(data))
			_, _ = f.ReadAt(got, off)
			if !bytes.Equal(got, data) {
				w.Failf("Durability", "a synced write is lost")
			}
		}
		w.Repeat(500*time.Millisecond, func(context.Context) error {
			data := []byte(time.Now().String())
			var writers sync.WaitGroup
			writers.Go(func() { write(data, 0) })
			writers.Go(func() { write(data, 4096) })
			writers.Wait()
			return nil
		})
		return nil
	})
}

// underSharedMutex saves under a mutex of the test. After a kill, the machine therefore keeps running until it has unlocked that.
func underSharedMutex(w *progsim.World) {
	w.With("power-loss")
	var mu sync.Mutex
	var acknowledged byte
	w.Machine("a", func(dir string) error {
		mu.Lock()
		defer mu.Unlock()
		path := filepath.Join(dir, "count")
		if data, _ := os.ReadFile(path); acknowledged > 0 && (len(data) == 0 || data[0] < acknowledged) {
			w.Failf("Durability", "the file has %x, but %d was acknowledged", data, acknowledged)
		}

		fd, err := unix.Open(path, unix.O_CREAT|unix.O_RDWR, 0o600)
		w.Repeat(100*time.Millisecond, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			_, err := unix.Pwrite(fd, []byte{acknowledged + 1}, 0)
			time.Sleep(300 * time.Millisecond)
			if err := errors.Join(err, unix.Fsync(fd)); err != nil {
				return err
			}
			acknowledged++
			return nil
		})
		return err
	})
}

func init() {
	diskPrograms = append(diskPrograms,
		testProgram{"crosses-a-safe-disk", "", "", crossesTheDisk(nil)},
		testProgram{"crosses-the-disk", "", "", crossesTheDisk(syscall.EXDEV, "power-loss")},
		testProgram{"unnamed-file", "", "", counter(saveUnnamed, "power-loss")},
		testProgram{"changes-testdata", "", "", changesTestdata},
		testProgram{"wipes-itself", "", "", wipesItself},
		testProgram{"separate-descriptors", "", "", separateDescriptors},
		testProgram{"sync-after-kill", "", "", underSharedMutex})
}
