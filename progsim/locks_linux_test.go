package progsim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

func byFlock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }

func byFcntl(command int) func(*os.File) error {
	return func(f *os.File) error {
		return syscall.FcntlFlock(f.Fd(), command, &syscall.Flock_t{Type: syscall.F_WRLCK})
	}
}

// sharesALock returns a setup whose machines take turns by locking one file.
func sharesALock(lock func(*os.File) error) func(*progsim.World) {
	return func(w *progsim.World) {
		turns := 0
		work := func(context.Context) error {
			f, err := os.OpenFile("lock", os.O_CREATE|os.O_RDWR, 0o600)
			if err != nil {
				return err
			}
			defer f.Close()
			if err := lock(f); err != nil {
				return err
			}

			turns++
			turn := turns
			time.Sleep(100 * time.Millisecond)
			if turns != turn {
				w.Failf("Exclusion", "two machines have held the lock")
			}
			return nil
		}
		for _, name := range []string{"a", "b"} {
			w.Machine(name, func(string) error {
				w.Repeat(300*time.Millisecond, work)
				w.Eventually("it gets the lock", work)
				return nil
			})
		}
	}
}

// locksTwice relies on a record lock belonging to the process, and not to the descriptor.
func locksTwice(*progsim.World) error {
	first, err := os.Create("lock")
	if err != nil {
		return err
	}
	second, err := os.Create("lock")
	if err != nil {
		return err
	}

	lock := byFcntl(syscall.F_SETLK)
	holder := syscall.Flock_t{Type: syscall.F_WRLCK}
	err = errors.Join(lock(first), lock(second), syscall.FcntlFlock(first.Fd(), syscall.F_GETLK, &holder))
	if holder.Type != syscall.F_UNLCK {
		return errors.New("the process is in its own way")
	}
	return err
}

// retriesSynchronousWrites relies on a failed write leaving the offset unchanged.
func retriesSynchronousWrites(w *progsim.World) {
	w.With("disk-error")
	w.Without("delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
	w.Machine("a", func(dir string) error {
		f, err := os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_TRUNC|os.O_RDWR|os.O_SYNC, 0o600)
		if err != nil {
			return err
		}
		var written []byte
		w.Repeat(200*time.Millisecond, func(context.Context) error {
			record := fmt.Append(nil, time.Now())
			n, err := f.Write(record)
			written = append(written, record[:n]...)
			if found, _ := os.ReadFile(f.Name()); !bytes.HasPrefix(found, written) {
				w.Failf("Durability", "the log has a gap")
			}
			return err
		})
		return nil
	})
}

// mapsAndWrites changes one file through a mapping and through another descriptor. Linux reports a failed writeback to both.
func mapsAndWrites(w *progsim.World) {
	w.With("disk-error")
	w.Without("delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
	w.Machine("a", func(dir string) error {
		path := filepath.Join(dir, "f")
		mapped, err := os.Create(path)
		if err != nil {
			return err
		}
		other, err := os.OpenFile(path, os.O_RDWR, 0)
		if err := errors.Join(err, mapped.Truncate(4096)); err != nil {
			return err
		}
		memory, err := unix.Mmap(int(mapped.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return err
		}

		syncs := [2]func() error{other.Sync, func() error { return unix.Msync(memory, unix.MS_SYNC) }}
		var count byte
		w.Repeat(200*time.Millisecond, func(context.Context) error {
			count++
			memory[0] = count
			_ = syncs[count%2]() // another part of the program gets this result
			err := syncs[1-count%2]()
			if err == nil && memory[0] != count {
				w.Failf("Durability", "a synced write is lost")
			}
			return err
		})
		return nil
	})
}

// watchesFiles does what fsnotify does.
func watchesFiles(*progsim.World) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	go os.NewFile(uintptr(fd), "").Read(make([]byte, 4096))
	return nil
}

func init() {
	diskPrograms = append(diskPrograms,
		testProgram{"waits-for-flock", "", "", sharesALock(byFlock)},
		testProgram{"waits-for-description-lock", "", "", sharesALock(byFcntl(unix.F_OFD_SETLKW))},
		testProgram{"waits-for-record-lock", "", "", sharesALock(byFcntl(syscall.F_SETLKW))},
		testProgram{"tries-record-lock", "", "", sharesALock(byFcntl(syscall.F_SETLK))},
		testProgram{"locks-twice", "", "", alone(locksTwice)},
		testProgram{"retries-synchronous-writes", "", "", retriesSynchronousWrites},
		testProgram{"maps-and-writes", "", "", mapsAndWrites},
		testProgram{"watches-files", engine.NoCrash, "not implemented", alone(watchesFiles)})
}
