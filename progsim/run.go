package progsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/cmdline"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testseeds"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
)

// seedVariable selects a single seed.
const seedVariable = "SEAWORTHY_PROGRAM_SEED"

// simulated holds the tests that have called Run.
var simulated sync.Map

// Run simulates seeds 1 to seeds, and fails the test at the first violation, or if no seed has checked anything. In each
// run, setup adds the machines, the workload and the checks. Faults begin when it returns, and last for 10 to about 50
// simulated seconds, or longer with [World.TimeScale].
//
// The environment variable SEAWORTHY_BASE sets the first seed. With SEAWORTHY_SEEDS=1, only that seed runs, and its whole
// timeline is logged. SEAWORTHY_PROGRAM_SEED does both at once.
//
// Run builds the test's package again, against a patched copy of the Go runtime, and starts the test in a new process
// for each seed, and once more to learn which faults setup asks for. Code before Run therefore runs in each of those
// processes, and code after it in none. Functions of t.Cleanup run at the end of each seed. A test or subtest can call
// Run once. Run skips the test if the Go release or the platform cannot be patched, or if setup calls t.Skip.
func Run(t *testing.T, seeds int, setup func(w *World)) {
	t.Helper()
	if kernel.Exact && os.Getenv(engine.ScratchVariable) != "" {
		p := new(program.Plan)
		engine.Serve(p, func() engine.Result { return simulate(t, p, setup) })
	}
	if _, again := simulated.LoadOrStore(t, true); again || seeds < 1 || setup == nil {
		t.Fatal("progsim.Run needs at least one seed, a setup function, and a test or subtest of its own")
	}
	testseeds.SkipDuringReplay(t)
	chosen, err := testseeds.Read(seeds, seedVariable)
	if err != nil {
		t.Fatal(err)
	}
	o := campaign.Options{Base: chosen.First, Seeds: chosen.Count, FailuresMax: 1}
	test := program.Test{Package: ".", Name: t.Name()}
	r, err := test.Build(t.Context(), t.TempDir(), program.OwnTags()...)
	if errors.Is(err, toolchain.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	if test.Model.Skipped {
		t.Skip("setup has called t.Skip")
	}

	var shown sync.Map // from a seed to its *runner.Run
	o.Execute = func(seed uint64) *campaign.Outcome {
		run := r.Run(test.Draw(seed))
		if seed%20 == 1 {
			r.Repeat(run)
		}
		if run.Property != "" || run.Inconclusive != "" || run.Vacuous != "" || chosen.Selected {
			shown.Store(seed, run)
		}
		return run.Outcome()
	}
	var inconclusive, vacuous *runner.Run // the first of each
	o.Each = func(out *campaign.Outcome) {
		value, ok := shown.LoadAndDelete(out.Seed)
		if !ok {
			return
		}
		run := value.(*runner.Run)
		if run.Property != "" || chosen.Selected {
			report(t, test, run, chosen.Selected)
		}
		if run.Property == "" && run.Inconclusive != "" {
			inconclusive = cmp.Or(inconclusive, run)
		} else if run.Property == "" && run.Vacuous != "" {
			vacuous = cmp.Or(vacuous, run)
		}
	}
	s, err := campaign.Run(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d seeds, %d calls, of which %d succeeded; trace hash %016x", s.Seeds, s.Operations, s.Acknowledged, s.TraceHash())
	if n := s.Reached[runner.Unchecked]; n > 0 {
		t.Logf("in %d seeds, a history was too hard to check; use more objects, or ErrRefused where it applies", n)
	}
	if inconclusive != nil {
		seed, _ := inconclusive.Plan.Schedule()
		t.Logf("%d seeds were inconclusive; in seed %d, %s", s.Reached[runner.Inconclusive], seed, inconclusive.Inconclusive)
	}
	if runner.ProvesNothing(s) && !chosen.Selected {
		run := cmp.Or(vacuous, inconclusive)
		report(t, test, run, false)
		t.Errorf("the test proves nothing, because no seed has checked the program: %s", cmp.Or(run.Inconclusive, run.Vacuous))
	}
	if off := test.Model.Off(); off != "" && !t.Failed() {
		t.Log(off)
	}
}

// shownLines is how much of the evidence and of the timeline a failure shows, unless its seed was selected.
const shownLines = 40

func report(t *testing.T, test program.Test, run *runner.Run, whole bool) {
	detail, timeline := strings.SplitAfter(run.Detail, "\n"), strings.SplitAfter(string(run.Timeline), "\n")
	if !whole {
		if timeline = timeline[max(0, len(timeline)-shownLines):]; len(detail) > shownLines {
			detail = append(detail[:shownLines], fmt.Sprintf("(%d more lines)", len(detail)-shownLines))
		}
	}
	fmt.Fprintf(t.Output(), "the timeline ends with:\n%s", strings.Join(timeline, ""))
	if run.Property == "" {
		return
	}
	seed, _ := run.Plan.Schedule()
	fmt.Fprintf(t.Output(), `
seed %d violates %s: %s
%s

to repeat it with the whole timeline, or to save it for shrinking:
  %s go test%s %s -run %s
  %s
`, seed, run.Property, run.Plan.Meaning(run.Property), strings.TrimSpace(strings.Join(detail, "")),
		testseeds.Select(seed), test.TagsFlag(), cmdline.Quote(test.Package), cmdline.Quote(test.Pattern()), test.RunCommand(seed))
	if rest, ok := strings.CutPrefix(cmdline.Program("simrun"), "go run github.com/"); ok && !strings.Contains(rest, "@") {
		fmt.Fprintf(t.Output(), "if go.sum lacks the dependencies of simrun, first run: go get -tool github.com/%s\n", rest)
	}
	t.Fail()
}
