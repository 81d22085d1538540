package progsim_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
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

// longMapping returns a setup whose machine keeps one file mapped, and stores a count in each of its pages in turn. Without
// syncs, a power loss must be able to lose a count, which shows that the simulation has noticed the write.
func longMapping(store func(memory, count []byte) error, sync bool) func(*progsim.World) {
	const pages, pageBytes = 8, 4096
	return func(w *progsim.World) {
		w.With("power-loss")
		var acknowledged uint64
		w.Machine("a", func(dir string) error {
			f, err := os.OpenFile(filepath.Join(dir, "pages"), os.O_CREATE|os.O_RDWR, 0o600)
			if err != nil {
				return err
			}
			if err := errors.Join(f.Truncate((1+pages)*pageBytes), f.Sync()); err != nil {
				return err
			}
			memory, err := unix.Mmap(int(f.Fd()), pageBytes, pageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if err != nil {
				return err
			}
			memory, err = unix.Mremap(memory, pages*pageBytes, unix.MREMAP_MAYMOVE)
			if err := errors.Join(err, unix.Msync(memory, unix.MS_SYNC)); err != nil {
				return err
			}

			page := func(count uint64) []byte { return memory[count%pages*pageBytes:][:8] }
			if found := binary.BigEndian.Uint64(page(acknowledged)); found < acknowledged {
				w.Failf("Durability", "the page has %d, but %d was acknowledged", found, acknowledged)
			}
			w.Repeat(300*time.Millisecond, func(context.Context) error {
				next := acknowledged + 1
				if err := store(page(next), binary.BigEndian.AppendUint64(nil, next)); err != nil {
					w.Failf("Mapping", "cannot write: %v", err)
				}
				if !sync || unix.Msync(memory, unix.MS_SYNC) == nil {
					acknowledged = next
				}
				return nil
			})
			return nil
		})
	}
}

func storeByCopy(memory, count []byte) error {
	copy(memory, count)
	return nil
}

// storeByRead lets a system call write to the mapping.
func storeByRead(memory, count []byte) error {
	if err := os.WriteFile("count", count, 0o600); err != nil {
		return err
	}
	f, err := os.Open("count")
	if err != nil {
		return err
	}
	_, err = io.ReadFull(f, memory)
	return errors.Join(err, f.Close())
}

// secondResult checks the register in which ristretto expects the size after mremap.
func secondResult(w *progsim.World) error {
	var both [2]uintptr
	for i, call := range []func(trap, a1, a2, a3, a4, a5, a6 uintptr) (uintptr, uintptr, syscall.Errno){syscall.Syscall6, syscall.RawSyscall6} {
		_, both[i], _ = call(syscall.SYS_GETPPID, 1, 2, 3, 0, 0, 0)
	}
	if both[0] != both[1] {
		w.Failf("Results", "the trap returns %d, and Linux %d", both[0], both[1])
	}
	return nil
}

// rawClock reads a clock that package time does not offer.
func rawClock(w *progsim.World) error {
	var before, after unix.Timespec
	began := time.Now()
	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &before)
	time.Sleep(time.Second)
	err = errors.Join(err, unix.ClockGettime(unix.CLOCK_BOOTTIME, &after))
	if passed := time.Duration(after.Nano() - before.Nano()); passed != time.Since(began) {
		w.Failf("Clock", "%v have passed, want %v", passed, time.Since(began))
	}
	return err
}

// signalSelf sends a signal that it catches, and then one that it does not.
func signalSelf(w *progsim.World) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	if err := self.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	<-hangup
	return syscall.Kill(syscall.Getpid(), syscall.SIGINT)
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
		testProgram{"long-mapping", "", "", longMapping(storeByCopy, true)},
		testProgram{"unsynced-long-mapping", "Durability", "", longMapping(storeByCopy, false)},
		testProgram{"read-into-mapping", "", "", longMapping(storeByRead, true)},
		testProgram{"unsynced-read-into-mapping", "Durability", "", longMapping(storeByRead, false)},
		testProgram{"raw-clock", "", "", alone(rawClock)},
		testProgram{"second-result", "", "", alone(secondResult)},
		testProgram{"signal-to-self", "No Crash", "exited with code 130", alone(signalSelf)},
		testProgram{"raw-lock", "", "", rawLock},
		testProgram{"own-files", "", "", ownFiles})
}
