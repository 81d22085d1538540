package nemesis

import (
	"context"
	"flag"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
)

var kills = flag.Int("kills", testsize.Pick(2, 6), "how often a replica is killed in TestKilledReplicas")

// binaries is the directory of the kvd that all tests share.
var binaries string

func TestMain(m *testing.M) {
	var err error
	if binaries, err = os.MkdirTemp("", "nemesis-test-"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(binaries)
	m.Run()
}

var buildOnce = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-o", binaries, "../../cmd/kvd").CombinedOutput()
})

// build returns the path of kvd.
func build(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("it runs real processes")
	}
	if out, err := buildOnce(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(binaries, "kvd")
}

// start starts a cluster of n replicas in dir, which is closed when the test ends.
func start(t *testing.T, program, dir string, n int, flags ...string) (*Cluster, *client.Client) {
	t.Helper()
	c, err := NewCluster(program, dir, n, flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	for i := range n {
		if err := c.Start(i); err != nil {
			t.Fatal(err)
		}
	}
	cl, err := client.New(client.Config{Addresses: c.Addresses()})
	if err != nil {
		t.Fatal(err)
	}
	return c, cl
}

// makeFirstLead transfers leadership to replica 1. It retries, because a transfer is aborted if its target is still
// starting, or is slow.
func makeFirstLead(ctx context.Context, t *testing.T, cl *client.Client) {
	t.Helper()
	for {
		_, err := cl.Call(ctx, http.MethodPost, "/v1/leader?to=1", nil)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Replicas are killed at random moments, and restarted. No acknowledged write is lost, every increment is applied once,
// and the cluster fails over.
func TestKilledReplicas(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	runFaults(t, Options{Faults: []string{"kill"}, Most: *kills})
}

// The same holds with the bbolt engine, from whose file a replica resumes.
func TestKilledReplicasWithStoresInFiles(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	runFaults(t, Options{Faults: []string{"kill"}, Most: (*kills + 1) / 2, Engine: "bbolt"})
}

// No fault is visible to clients, except as latency. The quick size injects only a leadership transfer, a
// demotion and a partition.
func TestEveryFault(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	o := Options{Most: len(faults) + len(systemFaults), Rate: 500}
	if !testsize.Full() {
		o.Faults = []string{"transfer", "demote", "cut-off"}
		o.Most, o.Rate = len(o.Faults), 200
	}
	runFaults(t, o)
}

// runFaults runs the nemesis with a random seed, and logs the recovery times.
func runFaults(t *testing.T, o Options) {
	o.Program, o.Dir, o.Seed = build(t), t.TempDir(), rand.Uint64()
	o.Told = func(at time.Duration, what string) { t.Logf("%8.3f s  %s", at.Seconds(), what) }
	r, err := Run(t.Context(), o)
	if r != nil {
		t.Logf("seed %d\n%s", o.Seed, r)
	}
	if err != nil { // last, so that the end of a truncated log has it
		t.Errorf("seed %d: %v", o.Seed, err)
	}
}

// Judge rejects a read that misses a write which was acknowledged before the read began.
func TestJudgeFindsAStaleRead(t *testing.T) {
	for _, stale := range []bool{false, true} {
		var w Workload
		record := func(c kv.Command, index uint64, r kv.Reply) {
			now := uint64(2 * len(w.answers))
			c.Key = []byte("ship")
			a := answered{write: !c.ReadOnly(), key: "ship", called: len(w.answers), reply: client.Reply{Reply: r, Index: index}}
			a.id = w.History.Call(0, now, kv.AppendCommand(nil, &c))
			w.History.Return(a.id, now+1, kv.AppendReply(nil, &r))
			w.answers = append(w.answers, a)
		}
		record(kv.Command{Op: kv.OpPut, Value: []byte("Fram")}, 1, kv.Reply{Status: kv.StatusOK, Version: 1})
		record(kv.Command{Op: kv.OpPut, Value: []byte("Gjoa")}, 2, kv.Reply{Status: kv.StatusOK, Version: 2})
		if stale {
			record(kv.Command{Op: kv.OpGet}, 1, kv.Reply{Status: kv.StatusOK, Version: 1, Value: []byte("Fram")})
		} else {
			record(kv.Command{Op: kv.OpGet}, 2, kv.Reply{Status: kv.StatusOK, Version: 2, Value: []byte("Gjoa")})
		}
		if err := w.Judge(); (err != nil) != stale {
			t.Errorf("with a stale read %t: %v", stale, err)
		}
	}
}
