package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testca"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

// replicaVariable makes the test binary run as the program.
const replicaVariable = "RUN_JOBQUEUE"

func TestMain(m *testing.M) {
	if os.Getenv(replicaVariable) != "" {
		go func() { // The test holds the other end, so no replica outlives it.
			_, _ = os.Stdin.Read(make([]byte, 1))
			os.Exit(1)
		}()
		main()
	}
	os.Exit(m.Run())
}

// patience is how long a test waits for something that must happen.
const patience = 3 * time.Minute

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) || t.Failed() {
			t.Fatalf("%s has not happened", what)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func start(t *testing.T, replicas ...*procs.Replica) {
	if err := procs.Cluster(replicas).Start(); err != nil {
		t.Fatal(err)
	}
}

// newCluster prepares three founders and a fourth replica that joins, all with TLS and a token.
func newCluster(t *testing.T) (all procs.Cluster, config client.Config) {
	dir, ca := t.TempDir(), testca.New()
	own := ca.Issue(x509.Certificate{})
	common := []string{"--snapshot-bytes=16KiB", "--trailing-log-bytes=1KiB", "--compare-interval=100ms"}
	for flag, text := range map[string][]byte{"tls-ca": ca.CertPEM, "tls-cert": own.CertPEM, "tls-key": own.KeyPEM, "token-file": []byte("sesame")} {
		name := filepath.Join(dir, flag)
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
		common = append(common, "--"+flag+"="+name)
	}
	config = client.Config{Token: "sesame", TLS: &tls.Config{RootCAs: testca.Pool(ca)}}
	all = must(procs.NewCluster(dir, 4, loopback.Free))
	for _, r := range all {
		r.Env, config.Addresses = []string{replicaVariable + "=1"}, append(config.Addresses, r.HTTP)
	}
	t.Cleanup(func() {
		_ = all.Kill()
		if t.Failed() {
			t.Log(all.Output())
		}
	})
	all[:3].Found(must(os.Executable()), common...)
	all[3:].Found(must(os.Executable()), append(common, "--join="+strings.Join(config.Addresses[:3], ","))...)
	return all, config
}

func get[T any](ctx context.Context, config client.Config, path string) (answer T, err error) {
	c := must(client.New(config))
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	text, err := c.Call(ctx, http.MethodGet, path, nil)
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	return answer, err
}

// workers push, take and finish jobs. They never give up on a call, so they know the outcome of each.
type workers struct {
	pushed, done atomic.Uint64
	stop         atomic.Bool
	taken        sync.Map // of payloads
}

func (w *workers) run(ctx context.Context, c *service.Client) error {
	for !w.stop.Load() {
		if _, err := Push.Call(ctx, c, fmt.Sprint("job ", w.pushed.Add(1))); err != nil {
			return fmt.Errorf("push: %w", err)
		}
		lease, err := Take.Call(ctx, c, secondsMax) // every take follows a push, so a job is waiting
		if err != nil {
			return fmt.Errorf("take: %w", err)
		}
		if _, twice := w.taken.LoadOrStore(lease.Job.Payload, true); twice {
			return fmt.Errorf("%s was taken twice", lease.Job.Payload)
		}
		if _, err := Finish.Call(ctx, c, lease.Token); err != nil {
			return fmt.Errorf("finish: %w", err)
		}
		w.done.Add(1)
	}
	return nil
}

// The queue runs as three processes with TLS, and a fourth joins halfway. No command is lost or repeated, although
// replicas are killed while commands are in flight, and every second victim is the leader.
func TestCountsSurviveKills(t *testing.T) {
	testsize.Slow(t)
	kills := testsize.Pick(4, 50)
	all, config := newCluster(t)
	running := all[:3]
	start(t, running...)
	c := must(service.NewClient(config))
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var w workers
	var working sync.WaitGroup
	defer working.Wait()
	defer cancel()
	for range 4 {
		working.Go(func() {
			if err := w.run(ctx, c); err != nil && !t.Failed() {
				t.Error(err)
			}
		})
	}
	progress := func() {
		goal := w.done.Load() + 10
		eventually(t, "progress", func() bool { return w.done.Load() >= goal })
	}
	for kill := range kills {
		progress()
		if kill == kills/2 {
			running = all
			start(t, all[3])
		}
		victim := rand.IntN(len(running))
		if leader, err := get[kvapi.Member](ctx, config, "/v1/leader"); err == nil && kill%2 == 0 {
			victim = int(leader.ID - 1)
		}
		_ = running[victim].Kill()
		if rand.IntN(2) == 0 && kill < kills/2 { // Otherwise it returns at once, perhaps before an election.
			progress()
		}
		start(t, running[victim])
	}
	eventually(t, "the promotion of the fourth member", func() bool {
		m, err := get[kvapi.Members](ctx, config, "/v1/members")
		return err == nil && len(m.Members) == 4 && m.Members[3].Kind == "voter"
	})
	progress()
	w.stop.Store(true)
	defer time.AfterFunc(patience, cancel).Stop()
	working.Wait()

	want := Counts{Pushed: w.pushed.Load(), Done: w.pushed.Load()}
	for i, p := range all {
		config.Addresses = []string{p.HTTP}
		one := must(service.NewClient(config))
		if got, err := Count.Call(ctx, one, struct{}{}); got != want || err != nil {
			t.Errorf("replica %d has %+v (%v), want %+v", i+1, got, err, want)
		}
		one.Close()
		eventually(t, "a comparison of the states", func() bool {
			s, err := get[node.Status](ctx, config, "/v1/status")
			return err == nil && s.Divergence.Verified > 0 && !s.Divergence.Alarm
		})
	}
	t.Logf("%d jobs through %d kills", want.Done, kills)
}
