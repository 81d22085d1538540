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
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/host/node"
	"github.com/seaworthy-raft/seaworthy/internal/kvapi"
	"github.com/seaworthy-raft/seaworthy/internal/verify/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testca"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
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

// process is a replica in a process of its own.
type process struct {
	args    []string
	clients string
	log     string
	cmd     *exec.Cmd
}

func (p *process) start(t *testing.T) {
	log := must(os.OpenFile(p.log, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))
	defer log.Close()
	p.cmd = exec.Command(must(os.Executable()), p.args...)
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), replicaVariable+"=1"), log
	must(p.cmd.StdinPipe())
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
}

func (p *process) kill() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
		p.cmd = nil
	}
}

// newCluster prepares three founders and a fourth replica that joins, all with TLS and a token.
func newCluster(t *testing.T) (all []*process, config client.Config) {
	dir, ca := t.TempDir(), testca.New()
	own := ca.Issue(x509.Certificate{})
	common := []string{"start", "--snapshot-bytes=16KiB", "--trailing-log-bytes=1KiB", "--compare-interval=100ms"}
	for flag, text := range map[string][]byte{"tls-ca": ca.CertPEM, "tls-cert": own.CertPEM, "tls-key": own.KeyPEM, "token-file": []byte("sesame")} {
		name := filepath.Join(dir, flag)
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
		common = append(common, "--"+flag+"="+name)
	}
	config = client.Config{Token: "sesame", TLS: &tls.Config{RootCAs: testca.Pool(ca)}}
	var members []string
	for id := 1; id <= 4; id++ {
		p := &process{clients: must(loopback.Free()), log: filepath.Join(dir, fmt.Sprint(id, ".log"))}
		p.args = append(append(p.args, common...), fmt.Sprint("--id=", id), "--dir="+filepath.Join(dir, fmt.Sprint(id)))
		members = append(members, fmt.Sprintf("--member=%d=%s,%s", id, must(loopback.Free()), p.clients))
		all, config.Addresses = append(all, p), append(config.Addresses, p.clients)
		t.Cleanup(func() {
			p.kill()
			if log, _ := os.ReadFile(p.log); t.Failed() {
				t.Logf("replica %d:\n%s", id, log[max(0, len(log)-4000):])
			}
		})
	}
	for _, p := range all[:3] {
		p.args = append(p.args, members[:3]...)
	}
	all[3].args = append(all[3].args, members[3], "--join="+strings.Join(config.Addresses[:3], ","))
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
	kills := testsize.Pick(4, 50)
	all, config := newCluster(t)
	running := all[:3]
	for _, p := range running {
		p.start(t)
	}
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
		if progress(); kill == kills/2 {
			running = all
			all[3].start(t)
		}
		victim := rand.IntN(len(running))
		if leader, err := get[kvapi.Member](ctx, config, "/v1/leader"); err == nil && kill%2 == 0 {
			victim = int(leader.ID - 1)
		}
		running[victim].kill()
		if rand.IntN(2) == 0 && kill < kills/2 { // Otherwise it returns at once, perhaps before an election.
			progress()
		}
		running[victim].start(t)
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
		config.Addresses = []string{p.clients}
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
