package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// PowerLoss tests that a state machine with files survives kills and power losses between any two file operations, also
// while it opens, restores or closes. It takes the Spec of [Machine], which must have Open and no Caller. Open receives
// the same directory after each crash, and must not clear it. Each start is a new process.
//
// A replica.Persistent must resume at a Commit that is not older than its last Sync, with the state of that Commit. Any
// other state machine must reach the right state when it restores its latest snapshot, if there is one, and applies the
// rest of the log again.
//
// The test fails if the state machine writes files outside its directory, or through cgo, because the simulated disk does
// not cover those. It runs 200 seeds, or as many as fit in 24 seconds of CPU time, unless Spec.Config sets their number.
// The longest logs have Spec.Operations commands, where zero means 1,200. Each kind of fault is a subtest of the subtest
// "power-loss", which Spec.AcceptRisks can leave out; see docs/testing/power-loss.md.
//
// PowerLoss builds the test's package again, against a patched copy of the Go runtime, and runs the test once for each
// start. Give it a test function of its own, because the code before the call runs each time. It needs Linux on amd64 or
// arm64. Elsewhere the test fails, or is skipped if SEAWORTHY_SKIP_UNSUPPORTED is 1.
func PowerLoss[M StateMachine](t *testing.T, spec Spec[M]) {
	t.Helper()
	AdaptedPowerLoss(t, spec, Adapter[M]{Wrap: func(m M) StateMachine { return m }})
}

// AdaptedPowerLoss is [PowerLoss] for a state machine that needs an adapter. With Adapter.OnDisk, the contract is that of
// dragonboat's IOnDiskStateMachine, and the test calls Restore instead of RestoreFrom, because the snapshot comes from
// another process.
func AdaptedPowerLoss[M any](t *testing.T, spec Spec[M], adapter Adapter[M]) {
	t.Helper()
	switch {
	case spec.Open == nil && !adapter.OnDisk:
		t.Fatal("simtest: PowerLoss needs Spec.Open, and a state machine that keeps its files in the directory that Open receives")
	case spec.Caller != nil:
		t.Fatal("simtest: PowerLoss has no clients, so the Spec needs Command or NextCommand instead of Caller")
	case spec.Sessions:
		t.Fatal("simtest: PowerLoss tests a state machine on its own disk, which cannot have Spec.Sessions")
	case adapter.Concurrent && !adapter.OnDisk:
		t.Fatal("simtest: PowerLoss cannot test an Adapter with Concurrent, unless it has OnDisk")
	}
	if err := checkAcceptRisks(spec.AcceptRisks); err != nil {
		t.Fatal(err)
	}

	pkg := callerPackage()
	t.Run("power-loss", func(t *testing.T) {
		t.Helper()
		if servePowerLoss != nil {
			servePowerLoss(t, spec.subject(adapter))
		}
		testseeds.SkipDuringReplay(t)

		var cpu time.Duration
		if spec.Config.Seeds == 0 && os.Getenv("SEAWORTHY_SEEDS") == "" {
			spec.Config.Seeds = powerSeedsDefault
			cpu = powerTimeDefault
		}
		m := newMachineTest(t, spec, adapter)
		m.pkg = pkg
		m.runPowerLoss(t, cpu, spec.AcceptRisks)
	})
}

// servePowerLoss is set only in the build with the patched runtime. It does not return.
var servePowerLoss func(*testing.T, *calls.Subject)

const (
	powerSeedsDefault = 200
	powerTimeDefault  = 24 * time.Second
	// powerOperationsDefault reaches the compactions that begin after 1,000 or 1,024 entries.
	powerOperationsDefault = 1200
)

// powerThemes are the subtests, in order. A failure of one without a caveat ends the test, because the others would repeat it.
var powerThemes = []struct {
	name   rebuilt.Theme
	caveat string
}{
	{rebuilt.Ext4, ""},
	{rebuilt.Kill, ""},
	{rebuilt.POSIX, "In this subtest, a new, renamed or removed name is durable only after a sync of its directory. POSIX promises " +
		"no more, although ext4 and XFS often do more. bbolt, for one, does not sync the directory of a new file. " +
		"Badger does not sync that of a new table, which a program on it cannot fix."},
	{rebuilt.AfterKill, "In this subtest, a power loss can take what an earlier process has written but not synced. Open should " +
		"sync the files and directories that it finds, before anything relies on them. With bbolt, call DB.Sync."},
	{rebuilt.FirstOpen, "In this subtest, the process crashes during the first Open. No data is lost, but an operator may have to " +
		"clear the directory. Create the files under another name, sync them, and rename them. bbolt, for one, does not."},
}

// runPowerLoss runs the themes, other than the accepted ones. cpu is as in rebuilt.Request.
func (m *machineTest) runPowerLoss(t *testing.T, cpu time.Duration, accepted []string) {
	t.Helper()
	binary, err := rebuilt.Build()
	switch {
	case errors.Is(err, rebuilt.ErrUnsupported) && os.Getenv("SEAWORTHY_SKIP_UNSUPPORTED") == "1":
		t.Skip(err)
	case errors.Is(err, rebuilt.ErrUnsupported):
		t.Fatalf("%v\nto skip what cannot be simulated here, set SEAWORTHY_SKIP_UNSUPPORTED=1", err)
	case err != nil:
		t.Fatal(err)
	case binary.Fallback != "":
		t.Log(binary.Fallback)
	}

	request := rebuilt.Request{First: m.seeds.first, Count: m.seeds.n, CPU: cpu, Ignore: m.subject.Ignore,
		Operations: cmp.Or(m.operations, powerOperationsDefault)}
	ran, changed := false, false
	var risks []string // the failed themes that have a caveat
	for _, theme := range powerThemes {
		refused := false
		passed := t.Run(string(theme.name), func(t *testing.T) {
			t.Helper()
			if slices.Contains(accepted, string(theme.name)) {
				t.Skip("Spec.AcceptRisks lists it")
			}
			request.Theme = theme.name
			request.Artifacts = artifacts(t)
			answer, err := binary.Ask(t.Context(), m.test, t.TempDir(), request)
			if err != nil {
				answer = &rebuilt.Answer{Refusal: err.Error()}
			}
			refused = answer.Refusal != ""
			ran = ran || answer.Seeds > 0
			changed = changed || answer.Changed
			m.reportPowerLoss(t, answer, theme.caveat)
		})
		if refused || (!passed && theme.caveat == "") {
			return
		}
		if !passed {
			risks = append(risks, string(theme.name))
		}
	}

	if len(risks) > 0 {
		fail(t, acceptAdvice(accepted, risks))
	}
	if ran && !changed && !m.chosen && !t.Failed() {
		t.Error("no command changed any state that the test can see, so nothing was compared. Check that the commands are " +
			"valid, and set Spec.State or Spec.Query to read the state from the files")
	}
	if skipped := slices.DeleteFunc(slices.Clone(accepted), isMachineRisk); len(skipped) > 0 {
		t.Logf("not tested, because Spec.AcceptRisks accepts the risk: %s", strings.Join(skipped, ", "))
	}
}

// reportPowerLoss ends the subtest of a theme.
func (m *machineTest) reportPowerLoss(t *testing.T, a *rebuilt.Answer, caveat string) {
	t.Helper()
	switch {
	case a.Refusal != "":
		fail(t, "cannot test power loss: "+a.Refusal)
	case a.Failure != "":
		report := a.Failure
		if caveat != "" {
			report += caveat + "\n"
		}
		fail(t, fmt.Sprintf("%srepeat it:\n  %s %s", report, testseeds.Select(a.Seed), testCommand(m.pkg, t.Name())))
	case a.Seeds == 0:
		t.Skip("none of the chosen seeds has these faults")
	default:
		var crashes []string
		for _, call := range slices.Sorted(maps.Keys(a.Crashes)) {
			crashes = append(crashes, fmt.Sprintf("%d %s", a.Crashes[call], call))
		}
		t.Logf("%d seeds, in which %d unsynced changes were lost; crashes: %s", a.Seeds, a.Losses, strings.Join(crashes, ", "))
		if a.Left > 0 {
			t.Logf("%d more seeds did not fit in the default time; set Spec.Config.Seeds or SEAWORTHY_SEEDS to run them all", a.Left)
		}
	}
}
