package progsim_test

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

func awaitSIGTERM() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	<-signals
}

// leavesAWorker relies on the end of the process to stop a goroutine.
func leavesAWorker(w *progsim.World) {
	for i, name := range []string{"quick", "slow"} {
		w.Machine(name, func(string) error {
			closed := false
			go func() {
				for range time.Tick(50 * time.Millisecond) {
					if closed {
						panic("the database is closed")
					}
				}
			}()
			w.Repeat(time.Second, succeed)

			awaitSIGTERM()
			time.Sleep(time.Duration(i) * time.Second)
			closed = true
			return nil
		})
	}
}

// forgetsToWait returns from main while a goroutine still has to save the state.
func forgetsToWait(w *progsim.World) {
	w.Without("kill", "freeze", "pause")
	saved := false
	w.Machine("a", func(dir string) error {
		path := filepath.Join(dir, "state")
		if err := os.Remove(path); err != nil && saved {
			w.Failf("Durability", "the state was not saved")
		}
		saved = false
		w.Repeat(time.Second, succeed)

		awaitSIGTERM()
		saved = true
		go os.WriteFile(path, []byte("state"), 0o600)
		return nil
	})
}

// readsUnderSharedMutex checks its file under a mutex that outlives it. After a kill, the machine keeps running until it
// has unlocked that, but its file is closed.
func readsUnderSharedMutex(w *progsim.World) {
	var mu sync.Mutex
	w.Machine("a", func(dir string) error {
		f, err := os.Create(filepath.Join(dir, "f"))
		w.Repeat(10*time.Millisecond, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			time.Sleep(300 * time.Millisecond)
			if _, err := f.Stat(); err != nil {
				w.Failf("Files", "%v", err)
			}
			return nil
		})
		return err
	})
}

// changesDirectory prepares a working directory for its machine, and a file that is closed at the end.
func changesDirectory(t *testing.T, w *progsim.World) {
	t.Chdir(t.TempDir())
	config, err := os.Create("config")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := config.Close(); err != nil {
			t.Error(err)
		}
	})

	w.Machine("a", func(dir string) error {
		if _, err := os.Stat("config"); err != nil {
			return err
		}
		return readsBack(w, dir)
	})
}

func init() {
	processPrograms = append(processPrograms,
		testProgram{"leaves-a-worker", "", "", leavesAWorker},
		testProgram{"forgets-to-wait", "Durability", "not saved", forgetsToWait},
		testProgram{"report-after-kill", "", "", readsUnderSharedMutex})
}
