package nemesis

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// When the leader's disk fills up, another replica takes over and writes continue. Once space is freed, the replica
// catches up.
func TestFullDisk(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	program, dir := build(t), t.TempDir()
	at := disk(dir, 0)

	// The store's 300 incompressible values exceed the free space, so no snapshot or compaction can avoid a full disk.
	const mib, freeMiB, keys, valueBytes = 200, 50, 300, 200_000
	unmount, err := mount(at, mib)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() {
		if err := unmount(); err != nil {
			t.Error(err)
		}
	})
	ballast := filepath.Join(at, "ballast")
	if err := os.WriteFile(ballast, make([]byte, (mib-freeMiB)<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	c, cl := start(t, program, dir, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	makeFirstLead(ctx, t, cl)
	value := make([]byte, valueBytes)
	for i := range 500 {
		_, _ = rand.Read(value) // it never fails
		if _, err := cl.Put(ctx, fmt.Sprint(i%keys), value); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if i := c.Leader(ctx, cl); i <= 0 {
		t.Errorf("replica %d leads, with a full disk", i+1)
	}
	log, err := os.ReadFile(filepath.Join(outputDir(dir, 1), "log"))
	if err != nil || !strings.Contains(string(log), "the disk is full; writes wait until space is freed") {
		t.Errorf("replica 1 does not say that its disk is full (%v):\n%s", err, log)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	if err := c.Ready(ctx, 0); err != nil {
		t.Error(err)
	}
}

var behind = flag.Int("behind", testsize.Pick(10, 100), "how many MiB a replica lags behind in TestFarBehind")

// A replica that has missed many writes catches up, and no process exceeds its memory limits.
func TestFarBehind(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	c, cl := start(t, build(t), t.TempDir(), 3)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	makeFirstLead(ctx, t, cl)
	if err := c.Kill(2); err != nil {
		t.Fatal(err)
	}
	const size, keys = 500_000, 16
	for i := range *behind<<20/size + 1 {
		if _, err := cl.Put(ctx, fmt.Sprint(i%keys), make([]byte, size)); err != nil {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	if err := errors.Join(c.Start(2), c.Ready(ctx, 2)); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		peak := c.memoryKiB(t, i, "VmHWM:") >> 10
		t.Logf("replica %d: %d MiB at most", i+1, peak)
		if peak > memoryMiB {
			t.Errorf("replica %d needed %d MiB, more than %d", i+1, peak, memoryMiB)
		}
	}
}

// memoryMiB bounds the memory of a kvd with a small store: SnapshotBytes of log, as much again until a garbage
// collection, and the queues that package server lists.
const memoryMiB = 512

// memoryKiB returns the current (VmRSS:) or peak (VmHWM:) memory of replica i.
func (c *Cluster) memoryKiB(t *testing.T, i int, what string) (n int) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.pid(i)))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), what)
	if _, err = fmt.Sscan(rest, &n); err != nil {
		t.Fatal(err)
	}
	return n
}
