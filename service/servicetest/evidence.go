package servicetest

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// evidence is what the seeds of a test have done with one build. Package simtest cannot judge that, because the digest of
// a service also changes with the date of a rejected command.
type evidence struct {
	drawn     atomic.Bool // the deterministic simulator has asked for a command
	succeeded sync.Map    // has the names of operations
	warnings  sync.Map    // has their texts
}

func (e *evidence) hasSucceeded(name string) bool {
	_, ok := e.succeeded.Load(name)
	return ok
}

func (e *evidence) logWarnings(t *testing.T) {
	var warnings []string
	for warning := range e.warnings.Range {
		warnings = append(warnings, warning.(string))
	}
	slices.Sort(warnings)
	for _, warning := range warnings {
		t.Log("warning:", warning)
	}
}

// record makes o tell c of the operations that succeed, of their results, and of its warnings.
func (o *observed[S]) record(c *calls[S]) {
	e := &c.evidence
	o.Warnings = &e.warnings
	o.returned = c.followResult
	o.intercept(func(name string, _ *machine.Op, run func() (machine.Status, []byte), _ []byte) {
		if status, _ := run(); status == machine.OK && !e.hasSucceeded(name) {
			e.succeeded.Store(name, true)
		}
	})
}

// requireSuccess fails the test at its end if no command has succeeded in any seed.
func (c *calls[S]) requireSuccess(t *testing.T) {
	const vacuous = "no command has succeeded in any seed, so the test has checked nothing that commands do; set " +
		"Options.Arguments to draw arguments that they accept"
	t.Cleanup(func() {
		switch {
		case t.Failed() || slices.ContainsFunc(c.commands, c.evidence.hasSucceeded):
		case !c.evidence.drawn.Load(): // The user has asked with -run for other subtests.
		case isOneRunChosen(t, c.options.Seeds):
			t.Log(vacuous)
		default:
			t.Error(vacuous)
		}
	})
}

// isOneRunChosen reports whether the user has asked package simtest for particular runs, which need not have evidence. seeds
// is Options.Seeds.
func isOneRunChosen(t *testing.T, seeds int) bool {
	if !testseeds.Selected(t.Name()).Matches("seed=1") { // -run names single seeds, or other subtests.
		return true
	}
	oneSeed := cmp.Or(os.Getenv("SEAWORTHY_SEEDS"), strconv.Itoa(seeds)) == "1"
	return os.Getenv("SEAWORTHY_REPLAY") != "" || (oneSeed && os.Getenv("SEAWORTHY_BASE") != "")
}

// warnOfUncompared logs at the end of the test each command that has never succeeded in the old build, which runs only
// until the version rises.
func (b builds[Old, S]) warnOfUncompared(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() || !b.next.evidence.drawn.Load() {
			return
		}
		for _, name := range b.old.commands {
			if !b.old.evidence.hasSucceeded(name) {
				t.Logf("warning: %s has never succeeded in the old build, so the builds are hardly compared; set "+
					"Options.Arguments to draw arguments that both accept", name)
			}
		}
	})
}
