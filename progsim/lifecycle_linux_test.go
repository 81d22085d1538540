package progsim_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// pidFile refuses to start while the process that has written its lock file is alive.
func pidFile(w *progsim.World) {
	w.Machine("a", func(dir string) error {
		path := filepath.Join(dir, "pid")
		text, _ := os.ReadFile(path)
		if pid, err := strconv.Atoi(string(text)); err == nil && syscall.Kill(pid, 0) == nil {
			return fmt.Errorf("process %d is still running", pid)
		}
		if err := syscall.Kill(os.Getpid(), 0); err != nil {
			return err
		}
		return os.WriteFile(path, fmt.Append(nil, os.Getpid()), 0o600)
	})
}

func ignoresHangup(*progsim.World) error {
	signal.Ignore(syscall.SIGHUP)
	return syscall.Kill(os.Getpid(), syscall.SIGHUP)
}

// redirectsOutput does what a daemon does to its standard descriptors, and then uses a file that could get their numbers.
func redirectsOutput(w *progsim.World) {
	w.Machine("a", func(dir string) error {
		log, err := os.Create(filepath.Join(dir, "log"))
		if err != nil {
			return err
		}
		if err := errors.Join(unix.Dup3(int(log.Fd()), 1, 0), unix.Close(2)); err != nil {
			return err
		}
		return readsBack(w, dir)
	})
}

// sortsByAge expects a directory to keep its time and number, even if a power loss brings it back.
func sortsByAge(w *progsim.World) {
	w.With("power-loss")
	seen := map[string]string{}
	w.Machine("a", func(dir string) error {
		describe := func(name string) string {
			var s unix.Stat_t
			_ = unix.Stat(filepath.Join(dir, name), &s) // the caller has just seen it
			return fmt.Sprint(s.Ino, s.Mtim)
		}
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			if was, ok := seen[e.Name()]; ok && describe(e.Name()) != was {
				w.Failf("Times", "%s has %s, and had %s", e.Name(), describe(e.Name()), was)
			}
		}

		w.Repeat(time.Second, func(context.Context) error {
			name := fmt.Sprint(time.Now().UnixNano())
			if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
				return err
			}
			seen[name] = describe(name)
			syscall.Sync()
			if len(seen)%2 == 0 {
				return os.Remove(filepath.Join(dir, name))
			}
			return nil
		})
		return err
	})
}

// wipesDurably makes the removal of its whole directory durable, which takes a sync of the parent.
func wipesDurably(w *progsim.World) {
	w.With("power-loss")
	wiped := false
	w.Machine("a", func(dir string) error {
		path := filepath.Join(dir, "f")
		if _, err := os.Stat(path); err == nil && wiped {
			w.Failf("Durability", "the file is back")
		}
		w.Repeat(time.Second, func(context.Context) error {
			wiped = false
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				return err
			}
			syscall.Sync()

			parent, err := os.Open(filepath.Dir(dir))
			if err != nil {
				return err
			}
			err = errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), parent.Sync(), parent.Close())
			wiped = err == nil
			return err
		})
		return nil
	})
}

// syncsUnaligned passes msync an address within a page.
func syncsUnaligned(*progsim.World) error {
	memory, err := unix.Mmap(-1, 0, 100, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	return unix.Msync(memory[1:], unix.MS_SYNC)
}

// changesTestdataAttributes tries to give a real file the attributes that it already has.
func changesTestdataAttributes(w *progsim.World) error {
	const name = "testdata/config"
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}

	results := []error{os.Chmod(name, info.Mode()), f.Chmod(info.Mode()), os.Chown(name, -1, -1), os.Lchown(name, -1, -1),
		f.Chown(-1, -1), os.Chtimes(name, time.Time{}, time.Time{}), unix.Removexattr(name, "user.missing"),
		unix.Lremovexattr(name, "user.missing"), unix.Fremovexattr(int(f.Fd()), "user.missing")}
	for i, err := range results {
		if !errors.Is(err, syscall.EROFS) {
			w.Failf("Testdata", "call %d returns %v", i, err)
		}
	}
	return errors.Join(os.Lchown("testdata", -1, -1), os.WriteFile("own", nil, 0o600), os.Chmod("own", 0o700))
}

func init() {
	diskPrograms = append(diskPrograms,
		testProgram{"pid-file", "", "", pidFile},
		testProgram{"ignored-signal", "", "", alone(ignoresHangup)},
		testProgram{"redirects-output", "", "", redirectsOutput},
		testProgram{"directory-times", "", "", sortsByAge},
		testProgram{"wipes-durably", "", "", wipesDurably},
		testProgram{"unaligned-msync", engine.NoCrash, "invalid argument", alone(syncsUnaligned)},
		testProgram{"testdata-attributes", "", "", alone(changesTestdataAttributes)})
}
