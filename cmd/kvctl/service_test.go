package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

// A service does not start in the host's time zone, unless that is UTC.
func init() { time.Local = time.FixedZone("UTC", 0) }

type tally struct{ Sum int }

// newTally returns a service that adds skew too, once.
func newTally(skew *atomic.Int64) (*service.Service[tally], service.Op[int, int], service.Op[struct{}, int]) {
	s := &service.Service[tally]{Name: "tally"}
	add := service.Command(s, "add", func(t *tally, _ service.Entry, n int) (int, error) {
		t.Sum += n + int(skew.Swap(0))
		return t.Sum, nil
	})
	return s, add, service.Query(s, "sum", func(t *tally, _ struct{}) (int, error) { return t.Sum, nil })
}

// The cluster commands work with any service: a diverged replica is reported and repaired, and a backup is restored.
func TestAdministerAService(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	var members, at []string
	for id := 1; id <= 4; id++ {
		peers, err1 := loopback.Free()
		clients, err2 := loopback.Free()
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
		members, at = append(members, fmt.Sprintf("--member=%d=%s,%s", id, peers, clients)), append(at, clients)
	}
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var skews [4]atomic.Int64
	start := func(id int, flags ...string) {
		s, _, _ := newTally(&skews[id-1])
		flags = append([]string{"start", fmt.Sprint("--id=", id), "--dir=" + filepath.Join(dir, fmt.Sprint(id)),
			"--compare-interval=50ms"}, flags...)
		running.Go(func() {
			if code := s.Run(ctx, flags, io.Discard, t.Output()); code != 0 {
				t.Errorf("replica %d has exited with %d", id, code)
			}
		})
	}
	for id := 1; id <= 3; id++ {
		start(id, members[:3]...)
	}
	await := func(code int, text string, args ...string) {
		t.Helper()
		for {
			got, output := kvctl(t, append([]string{"--at", strings.Join(at[:3], ",")}, args...)...)
			if got == code && strings.Contains(output, text) {
				return
			} else if ctx.Err() != nil {
				t.Fatalf("kvctl %s: exit code %d: %s", args, got, output)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	s, add, sum := newTally(new(atomic.Int64))
	dial := func(addresses ...string) *service.Client {
		c, err := service.NewClient(client.Config{Addresses: addresses})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	await(0, "replica 2 leads", "transfer", "2")
	skews[1].Store(1)
	if _, err := add.Call(ctx, dial(at[:3]...), 40); err != nil {
		t.Fatal(err)
	}
	await(exitFailed, "run 'kvctl repair 2'", "status")
	await(exitFailed, "(diverged)", "status")
	await(exitFailed, "has diverged", "transfer", "2")
	await(exitFailed, "not a member", "repair", "9")
	await(0, "replica 2 is repaired", "repair", "2")
	await(0, "", "status")
	if got, err := sum.Call(ctx, dial(at[1]), struct{}{}); got != 40 || err != nil {
		t.Errorf("the repaired replica has %d (%v)", got, err)
	}

	backup := filepath.Join(dir, "backup")
	if code, output := kvctl(t, "--at", at[0], "backup", backup); code != 0 || strings.Contains(output, "warning") {
		t.Fatalf("backup has exited with %d: %s", code, output)
	}
	restore := []string{"restore", backup, "--dir=" + filepath.Join(dir, "4"), "--cluster=second", members[3]}
	if code := s.Run(ctx, restore, io.Discard, t.Output()); code != 0 {
		t.Fatalf("restore has exited with %d", code)
	}
	start(4, "--cluster=second", members[3])
	if got, err := add.Call(ctx, dial(at[3]), 2); got != 42 || err != nil {
		t.Errorf("the restored cluster has %d (%v)", got, err)
	}

	skews[1].Store(1)
	skews[2].Store(2)
	if _, err := add.Call(ctx, dial(at[:3]...), 1); err != nil {
		t.Fatal(err)
	}
	await(exitFailed, "as seen by replica 1, 2, 3", "status")
	await(0, "warning: the replicas' states differ", "backup", backup+".disputed")
	r, err := http.Get("http://" + at[0] + "/v1/backup")
	if err != nil || r.Body.Close() != nil || r.Header.Get("Seaworthy-Warning") == "" {
		t.Errorf("a disputed backup has no warning: %+v, %v", r, err)
	}

	await(exitFailed, "(in doubt)", "status")
	for _, address := range at[:3] {
		r, err := http.Post("http://"+address+"/v1/call/add", "application/json", strings.NewReader("100"))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(r.Body)
		if err != nil || r.Body.Close() != nil || !strings.Contains(string(body), "no majority tells which is right") {
			t.Errorf("a command during the dispute gets %s (%v)", body, err)
		}
	}
	await(0, "replica 3 leads", "transfer", "3")
	await(0, "replica 1 is repaired", "repair", "1")
	await(0, "replica 2 is repaired", "repair", "2")
	await(0, "", "status")
	if got, err := add.Call(ctx, dial(at[:3]...), 1); got != 44 || err != nil {
		t.Errorf("after the dispute, the sum is %d (%v), want that of replica 3 plus one", got, err)
	}
}
