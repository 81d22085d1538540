package progsim_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// stopsOnce has a server that stops at SIGTERM, and a test that stops it through OnShutdown. Both together would panic.
func stopsOnce(w *progsim.World) error {
	done := make(chan bool)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	w.OnShutdown(func() { close(done) })
	w.Repeat(time.Second, succeed)
	select {
	case <-signals:
		close(done)
	case <-done:
	}
	return nil
}

// closesOutput closes the writers of its logs, and then uses a file that could get their descriptors.
func closesOutput(w *progsim.World) {
	w.Machine("a", func(dir string) error {
		_ = os.Stdout.Close()
		_ = os.Stderr.Close()
		return readsBack(w, dir)
	})
}

func readsBack(w *progsim.World, dir string) error {
	path := filepath.Join(dir, "f")
	err := os.WriteFile(path, []byte("data"), 0o600)
	if data, _ := os.ReadFile(path); string(data) != "data" {
		w.Failf("Files", "the file has %q", data)
	}
	return err
}

// timerValues compares the wall time that timers send with that of time.Now.
func timerValues(w *progsim.World) {
	w.With("clock")
	w.Without("freeze", "pause")
	w.Machine("a", func(string) error {
		w.Repeat(time.Second, func(context.Context) error {
			ticker := time.NewTicker(time.Microsecond)
			defer ticker.Stop()
			for _, c := range []<-chan time.Time{ticker.C, time.After(2 * time.Microsecond), time.After(0)} {
				sent := <-c
				now := time.Now()
				if wall := now.Round(0).Sub(sent); wall != now.Sub(sent) {
					w.Failf("Clock", "a timer's value is %v old by the wall clock", wall)
				}
			}
			return nil
		})
		return nil
	})
}

// highWaterMark returns a setup whose machine never uses a wall time twice. While its clock is behind the latest time that
// it has used, it refuses requests or, with failStop, exits.
func highWaterMark(failStop bool, scale time.Duration) func(*progsim.World) {
	return func(w *progsim.World) {
		w.With("clock")
		w.Without("partition", "delay", "stall", "reset", "kill", "restart", "freeze", "pause", "slow-disk")
		w.AllowExits()
		if scale > 0 {
			w.TimeScale(scale)
		}
		var latest time.Time
		next := func(context.Context) error {
			if !wallTime().Before(latest) {
				latest = wallTime()
				return nil
			}
			if failStop {
				os.Exit(1)
			}
			return errors.New("the clock has gone back")
		}
		w.Machine("a", func(string) error {
			w.Repeat(time.Second, next)
			w.Eventually("it serves", next)
			return nil
		})
	}
}

// awaitsOldLease exits at its start until the lease of its previous boot has expired.
func awaitsOldLease(w *progsim.World) {
	const term = 20 * time.Second
	w.TimeScale(term)
	w.AllowExits()
	var expiry time.Time
	renew := func(context.Context) error {
		expiry = time.Now().Add(term)
		return nil
	}
	w.Machine("a", func(string) error {
		if time.Now().Before(expiry) {
			os.Exit(1)
		}
		w.Repeat(time.Second, renew)
		return nil
	})
}

// writesInMain has its workload and its check in a main function, and no network.
func writesInMain(w *progsim.World) {
	w.Machine("a", func(dir string) error {
		for {
			time.Sleep(500 * time.Millisecond)
			if err := readsBack(w, dir); err != nil {
				return err
			}
		}
	})
}

func init() {
	processPrograms = append(processPrograms,
		testProgram{"stops-once", "", "", alone(stopsOnce)},
		testProgram{"closes-output", "", "", closesOutput},
		testProgram{"timer-values", "", "", timerValues},
		testProgram{"starts-after-the-clock", "", "", highWaterMark(true, 0)},
		testProgram{"serves-after-the-clock", "", "", highWaterMark(false, time.Minute)},
		testProgram{"awaits-old-lease", "", "", awaitsOldLease},
		testProgram{"never-starts-with-a-scale", engine.NoCrash, "/a is broken", func(w *progsim.World) {
			w.With("clock")
			w.TimeScale(time.Minute)
			w.Machine("a", func(dir string) error { return fmt.Errorf("%s is broken", dir) })
		}})
	diskPrograms = append(diskPrograms, testProgram{"writes-in-main", "", "", writesInMain})
	weakPrograms = append(weakPrograms, testProgram{"workload-never-runs", "", "no call of Repeat", alone(func(w *progsim.World) error {
		w.Repeat(time.Hour, succeed)
		return nil
	})})
}
