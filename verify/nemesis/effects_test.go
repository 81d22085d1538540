package nemesis

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// runOnly runs one round of a fault, whose injection is replaced by begin. Its callers must not be parallel.
func runOnly(ctx context.Context, t *testing.T, name string, begin func(*run, int) (activeFault, error)) (*Tally, error) {
	t.Helper()
	f := &faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })]
	original := f.begin
	f.begin = begin
	defer func() { f.begin = original }()

	r, err := Run(ctx, Options{Program: build(t), Dir: t.TempDir(), Rate: 200, Faults: []string{name}, Most: 1})
	if r == nil {
		t.Fatal(err)
	}
	return r.Faults[name], err
}

// The request succeeds each time, but leaves the leader in place.
func TestFaultWithoutEffectFailsTheRun(t *testing.T) {
	testsize.Slow(t)
	elected := false
	tally, err := runOnly(t.Context(), t, "transfer", func(r *run, i int) (activeFault, error) {
		before, _ := r.status(i)
		changed := r.leaderChanged(i)
		b, err := r.ask("nothing", http.MethodGet, "/v1/leader", "")
		b.require(changed)
		b.require(func() bool {
			after, _ := r.status(i)
			elected = after.Term != before.Term
			return true
		})
		return b, err
	})
	if elected {
		t.Skip("the machine is so busy that the leader has changed by itself")
	}
	if err == nil || !strings.Contains(err.Error(), "never had an effect") || !strings.Contains(err.Error(), "transfer") {
		t.Errorf("the run ends with %v", err)
	}
	if tally.Times <= repeatsMax {
		t.Errorf("the fault was injected only %d times", tally.Times)
	}
}

func TestFaultIsRepeatedUntilItHasAnEffect(t *testing.T) {
	testsize.Slow(t)
	const misses = 3
	injected := 0
	tally, err := runOnly(t.Context(), t, "transfer", func(r *run, i int) (activeFault, error) {
		injected++
		if injected <= misses {
			return activeFault{what: "nothing", majority: true}, nil
		}
		return transfer(r, i)
	})
	if err != nil || tally.Effective != 1 || tally.Times != injected {
		t.Errorf("%d injections are counted as %+v: %v", injected, tally, err)
	}
}

func TestInterruptedRunNeedsNoEffect(t *testing.T) {
	testsize.Slow(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	tally, err := runOnly(ctx, t, "transfer", func(*run, int) (activeFault, error) {
		interrupt()
		return activeFault{what: "nothing", majority: true}, nil
	})
	if err != nil || tally.Effective != 0 || tally.Times > 2 { // a round has up to two faults
		t.Errorf("%+v: %v", tally, err)
	}
}
