package compat

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := loopback.Free()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// scanWithKVD starts kvd as the only replica of the cluster "restored" in dir, and reads all keys.
func scanWithKVD(t *testing.T, kvd, dir, peers, clients string, flags ...string) (reply kv.Reply) {
	t.Helper()
	cmd := exec.Command(kvd, append([]string{"start", "--id", "1", "--cluster", "restored", "--dir", dir,
		"--listen-peers", peers, "--listen-clients", clients}, flags...)...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	running, cancel := context.WithCancel(t.Context())
	go func() {
		_ = cmd.Wait()
		cancel()
		close(exited)
	}()
	defer func() {
		_ = cmd.Process.Kill()
		<-exited
	}()
	c, err := client.New(client.Config{
		Addresses: []string{clients},
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) { // Ignore the recorded address.
			return new(net.Dialer).DialContext(ctx, network, clients)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(running, hangTimeout)
	defer stop()
	result, err := c.Read(ctx, &kv.Command{Op: kv.OpScan}, client.ReadOptions{})
	if err != nil {
		t.Fatalf("kvd did not answer: %v", err)
	}
	return result.Reply
}

func TestKVD(t *testing.T) {
	if !testsize.Full() {
		t.Skip("builds kvd; set SEAWORTHY_FULL=1 to run it (TestDataDirectories opens the released data in process)")
	}
	kvd := build(t, "kvd")
	forEachRelease(t, func(t *testing.T, f fixture) {
		t.Run("restore", func(t *testing.T) {
			dir, peers, clients := filepath.Join(t.TempDir(), "data"), freeAddress(t), freeAddress(t)
			execute(t, 0, kvd, "restore", f.path("backup"), "--dir", dir, "--cluster", "restored",
				"--member", fmt.Sprintf("1=%s,%s", peers, clients))
			f.checkKeys(t, scanWithKVD(t, kvd, dir, peers, clients))
		})
		// This also checks that a cluster name still maps to the ID in the directory.
		for _, engine := range []string{"btree", "bbolt"} {
			t.Run("start with "+engine, func(t *testing.T) {
				peers, clients := freeAddress(t), freeAddress(t)
				f.checkKeys(t, scanWithKVD(t, kvd, f.path("restored"), peers, clients, "--engine", engine))
			})
		}
	})
}

func TestSimrun(t *testing.T) {
	simrun := build(t, "simrun")
	forEachRelease(t, func(t *testing.T, f fixture) {
		t.Run("recordings", func(t *testing.T) {
			dirs, err := filepath.Glob(f.path("recordings/*"))
			if err != nil {
				t.Fatal(err)
			}
			// simrun exits with 0 only if the replayed states match the hashes in the recordings.
			out := execute(t, 0, simrun, append([]string{"replay", "--json"}, dirs...)...)
			replays := decodeAll[struct{ Checks int }](t, out)
			checks := 0
			for _, r := range replays {
				checks += r.Checks
			}
			if len(replays) != len(dirs) || checks == 0 {
				t.Errorf("replayed %d of %d recordings, with %d comparisons of state", len(replays), len(dirs), checks)
			}
		})
		t.Run("failure", func(t *testing.T) {
			type result struct {
				Verdict, Property string
				TraceHash         string `json:"trace_hash"`
			}
			const exitSafety = 1
			dir, want := f.path("failure/seed-1"), decode[result](t, f, "failure/seed-1/repro.json")[0]
			for _, args := range [][]string{
				{"replay", dir},
				{"run", "--scenario", filepath.Join(dir, "scenario.json"), "--out", ""},
				{"report", dir},
			} {
				lines := decodeAll[result](t, execute(t, exitSafety, simrun, append(args, "--json")...))
				if got := lines[len(lines)-1]; got != want {
					t.Errorf("simrun %s: got %+v, want %+v", args[0], got, want)
				}
			}
			out := execute(t, 0, simrun, "check", filepath.Join(dir, "history.json"))
			if !strings.Contains(string(out), ": linearizable") {
				t.Errorf("simrun check: %s", out)
			}
		})
	})
}
