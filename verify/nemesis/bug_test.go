package nemesis

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
)

// With the planted bug, two of four replicas count as a majority. Both halves then accept writes, and those of one half
// are lost. The clients notice that, and replaying the processes' recordings shows which committed entry was lost.
func TestRecordedBug(t *testing.T) {
	testsize.FullOnly(t)
	bank, err := bugbank.Open("../..", filepath.Join("../..", "testdata", "bugs"))
	if err != nil {
		t.Fatal(err)
	}
	bug, err := bank.Bug("B074")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	overlay, err := bug.Overlay(dir)
	if err != nil {
		t.Fatal(err)
	}
	kvd := filepath.Join(dir, "kvd")
	if out, err := exec.Command("go", "build", "-overlay", overlay, "-o", kvd, "../../cmd/kvd").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	simrun, err := bug.Build(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	data := t.TempDir()
	if err := splitInHalf(t, kvd, data); err == nil {
		t.Fatal("the clients notice nothing")
	} else {
		t.Log("the clients:", err)
	}
	files, err := filepath.Glob(filepath.Join(data, "*", "recordings"))
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(simrun, append([]string{"replay"}, files...)...).CombinedOutput()
	t.Logf("the recordings:\n%s", out)
	var code *exec.ExitError
	if !errors.As(err, &code) || code.ExitCode() != 1 || !strings.Contains(string(out), "a committed entry was lost or changed") {
		t.Errorf("%v, want exit code 1, and a committed entry that was lost", err)
	}
}

// splitInHalf runs a recording cluster: first one half, then the other, then all. It returns the violation that the
// clients have seen.
func splitInHalf(t *testing.T, kvd, dir string) error {
	c, cl := start(t, kvd, dir, 4, "--record=DIR/recordings")
	defer c.Close() // the bug may have halted a replica
	var w Workload
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	stop, done := make(chan struct{}), make(chan error)
	go func() { done <- w.Run(ctx, c.Addresses(), 32, stop) }()
	lead := -1
	for lead < 0 && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
		lead = c.Leader(ctx, cl)
	}
	if lead < 0 {
		t.Fatal("no leader")
	}
	var err error
	half, other := []int{lead, (lead + 1) % 4}, []int{(lead + 2) % 4, (lead + 3) % 4}
	each := func(f func(int) error, replicas []int) {
		for _, i := range replicas {
			err = errors.Join(err, f(i))
		}
	}
	each(c.Kill, other)
	time.Sleep(500 * time.Millisecond)
	each(c.Kill, half)
	each(c.Start, other)
	time.Sleep(1500 * time.Millisecond)
	each(c.Start, half)
	time.Sleep(500 * time.Millisecond)
	close(stop)
	if failed := <-done; failed != nil {
		return failed
	}
	return errors.Join(err, w.Judge())
}

// The patches of the bugs that only real processes can show still apply.
func TestProcessBugsApply(t *testing.T) {
	bank, err := bugbank.Open("../..", filepath.Join("../..", filepath.FromSlash(bugbank.ProcessesDir)))
	if err != nil {
		t.Fatal(err)
	}
	for _, bug := range bank.Bugs {
		if _, err := bug.Overlay(t.TempDir()); err != nil {
			t.Error(err)
		}
	}
}
