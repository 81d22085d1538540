package progsim_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

func mapAndWrite(sync bool) func(string, []byte) error {
	return func(path string, data []byte) error {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := errors.Join(f.Truncate(int64(len(data))), f.Sync()); err != nil {
			return err
		}
		memory, err := unix.Mmap(int(f.Fd()), 0, len(data), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		copy(memory, data)
		if sync {
			err = unix.Msync(memory, unix.MS_SYNC)
		}
		return errors.Join(err, unix.Munmap(memory))
	}
}

// rawLock locks a file without package os, and through a mapping. Like SQLite, it also lists the locked files in a
// variable that outlives it.
func rawLock(w *progsim.World) {
	locked := map[[2]uint64]bool{}
	w.Machine("a", func(dir string) error {
		fd, err := unix.Open(filepath.Join(dir, "lock"), unix.O_CREAT|unix.O_RDWR, 0o600)
		if err != nil {
			return err
		}
		var s unix.Stat_t
		if err := errors.Join(unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB), unix.Fstat(fd, &s)); err != nil {
			return err
		}
		id := [2]uint64{uint64(s.Dev), s.Ino}
		if locked[id] {
			return errors.New("the database is locked")
		}
		locked[id] = true

		_, err = unix.Mmap(fd, 0, 1, unix.PROT_READ, unix.MAP_SHARED)
		if len(locked)%2 == 0 {
			err = errors.Join(err, unix.Close(fd))
		}
		return err
	})
}

// ownFiles checks file times, link counts and the working directory.
func ownFiles(w *progsim.World) {
	w.With("power-loss")
	w.Without("kill", "restart", "freeze", "pause")
	for _, name := range []string{"a", "b"} {
		w.Machine(name, func(dir string) error {
			absolute, err := filepath.Abs(dir)
			if err := errors.Join(err, os.Chdir(dir)); err != nil {
				return err
			}
			w.Repeat(time.Second, func(context.Context) error {
				began := time.Now()
				err := errors.Join(os.WriteFile("f", []byte(name), 0o600), os.Link("f", "g"), os.Remove("g"))
				took := time.Since(began)
				time.Sleep(100 * time.Millisecond)
				data, _ := os.ReadFile(filepath.Join(absolute, "f"))
				info, _ := os.Stat("f")
				if string(data) != name || took == 0 {
					w.Failf("Files", "%s has read %q after writing for %v (%v)", name, data, took, err)
				} else if age := time.Since(info.ModTime()); age < 100*time.Millisecond || age > 100*time.Millisecond+took {
					w.Failf("Files", "the age is %v", age)
				} else if links := info.Sys().(*syscall.Stat_t).Nlink; links != 1 && err == nil {
					w.Failf("Files", "the file has %d links", links)
				}

				cwd, _ := os.Getwd()
				fmt.Println(cwd, info.Sys().(*syscall.Stat_t).Ino, info.ModTime()) // the seed is run twice
				err = os.Chtimes("f", time.Time{}, time.Unix(7, 0))
				if info, _ := os.Stat("f"); info.ModTime().Unix() != 7 {
					w.Failf("Files", "the time is %v after Chtimes (%v)", info.ModTime(), err)
				}
				return nil
			})
			return nil
		})
	}
}

func init() {
	diskPrograms = append(diskPrograms,
		testProgram{"msync", "", "", counter(mapAndWrite(true), "power-loss")},
		testProgram{"no-msync", "Durability", "", counter(mapAndWrite(false), "power-loss")},
		testProgram{"raw-lock", "", "", rawLock},
		testProgram{"own-files", "", "", ownFiles})
}
