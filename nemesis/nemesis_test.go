package nemesis

import (
	"flag"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
)

var kills = flag.Int("kills", 6, "how often a replica is killed in TestKilledReplicas")

// build returns the path of kvd.
func build(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("real processes take their time")
	}
	program := filepath.Join(t.TempDir(), "kvd")
	if out, err := exec.Command("go", "build", "-o", program, "../cmd/kvd").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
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

// Replicas are killed at random moments, and restarted. No acknowledged write is lost, every increment is applied once,
// and the cluster fails over.
func TestKilledReplicas(t *testing.T) { runFaults(t, Options{Faults: []string{"kill"}, Most: *kills}) }

// The same holds with the bbolt engine, whose file is never synced and is rebuilt at each start.
func TestKilledReplicasWithStoresInFiles(t *testing.T) {
	runFaults(t, Options{Faults: []string{"kill"}, Most: (*kills + 1) / 2, Flags: []string{"--engine=bbolt"}})
}

// No fault is visible to clients, except as latency.
func TestEveryFault(t *testing.T) {
	known := len(faults) + len(systemFaults)
	runFaults(t, Options{Most: known, Rate: 500})
}

// runFaults runs the nemesis with a random seed, and logs the recovery times.
func runFaults(t *testing.T, o Options) {
	o.Program, o.Dir, o.Seed = build(t), t.TempDir(), rand.Uint64()
	o.Told = func(at time.Duration, what string) { t.Logf("%8.3f s  %s", at.Seconds(), what) }
	r, err := Run(t.Context(), o)
	if err != nil {
		t.Errorf("seed %d: %v", o.Seed, err)
	}
	if r != nil {
		t.Logf("seed %d\n%s", o.Seed, r)
	}
}
