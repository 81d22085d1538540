package simtest

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

const (
	seedsDefault = 50
	seedsShort   = 5 // with -short
)

// seedsMax bounds how many subtests one test has.
const seedsMax = 1_000_000

// A Config says which runs a test makes. The zero Config tests the store of package kv with 50 seeds.
type Config struct {
	// Seeds is the number of seeds. Zero means 50, and -short limits it to 5. The environment variable SEAWORTHY_SEEDS
	// overrides both.
	Seeds uint64
	// Base is the first seed. Zero means 1. The environment variable SEAWORTHY_BASE overrides it.
	Base uint64
	// FailuresMax is the number of failing seeds after which the remaining ones are skipped. Zero means 10.
	FailuresMax int
	// Focus lists the features (kinds of fault and activity) that every scenario must have, such as "partition,power".
	// A minus excludes a feature, as in "-members". [scenario.Features] lists them all.
	Focus string
	// Scenario, if not nil, is run with every seed instead of a random scenario. Focus must then be empty. See
	// [ScenarioFile] and [sim.Plain].
	Scenario *sim.Scenario
	// Workload returns your state machine with its clients and model. It is called once per run, from several
	// goroutines, and must return a new value each time. If it is nil, the test runs the store of package kv.
	Workload func() sim.Workload
	// Disk, if not nil, returns your own storage for one replica. See [sim.Disk].
	Disk func(founding core.Configuration) sim.Disk
	// Host, if not nil, inserts your own replica.Host between each replica and the simulator. See [sim.Layer].
	Host func(id core.ReplicaID, next replica.Host) replica.Host
}

// options returns the options of one run.
func (c *Config) options() *sim.Options {
	return &sim.Options{Focus: c.Focus, Scenario: c.Scenario, Workload: c.Workload, Disk: c.Disk, Host: c.Host}
}

// check returns an error if the Config is invalid for any seed.
func (c *Config) check() error {
	if c.FailuresMax < 0 {
		return fmt.Errorf("simtest: stop after %d failures: must be at least 1, or 0 for the default of %d",
			c.FailuresMax, hunt.FailuresMax)
	}
	if err := c.options().Check(); err != nil {
		return fmt.Errorf("simtest: %w", err)
	}
	return nil
}

// ScenarioFile reads a scenario from a JSON file, in the format of [sim.ParseScenario]. It fails the test if the file
// is missing or invalid.
func ScenarioFile(t testing.TB, name string) *sim.Scenario {
	t.Helper()
	text, err := textfile.ReadObject(name)
	if err != nil {
		t.Fatal(err)
	}
	s, err := sim.ParseScenario(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return s
}

// Seeds runs one simulation per seed, as parallel subtests named "seed=N". The first failure of each kind is reported
// in full and, without -short, shrunk. Later ones get one line each, and the test ends with a summary by property. An
// invalid Config fails the test at once. A test that passes logs how much it has checked.
func Seeds(t *testing.T, c Config) {
	t.Helper()
	runSeeds(t, c, func(uint64) *sim.Scenario { return c.Scenario }, nil)
}

// runSeeds is Seeds with a scenario for each seed, which is drawn as usual if it is nil. compared, if not nil, returns
// the evidence of the workloads' own checks.
func runSeeds(t *testing.T, c Config, scenario func(seed uint64) *sim.Scenario, compared func() evidence) {
	t.Helper()
	s := newSuite(t, &c)
	if single := s.inspected(t, scenario(s.seeds.first)); single != nil {
		s.inspectWorkload(t, single)
		return
	}
	tally := newTally(c.FailuresMax)
	t.Cleanup(func() {
		if text := tally.text(); text != "" {
			t.Log(text)
		}
		e := s.totals.evidence()
		if compared != nil {
			own := compared()
			e.verified += "\n" + own.verified
			e.vacuous = own.vacuous
		}
		s.conclude(t, e)
	})
	s.each(t, func(t *testing.T, seed uint64) {
		if failed, ok := tally.full(); ok {
			t.Skipf("enough seeds have failed: %d", failed)
		}
		c := c
		c.Scenario = scenario(seed)
		if c.Scenario != nil {
			c.Focus = ""
		}
		var out *hunt.Outcome
		var text string
		o := hunt.Options{
			Focus: c.Focus, Scenario: c.Scenario, Workload: c.Workload, Disk: c.Disk, Host: c.Host, Dir: artifacts(t),
			Command: func(uint64) string { return testCommand(s.pkg, t.Name()) },
		}
		ctx, cancel := halfOfTimeLeft(t)
		defer cancel()
		s.watch(t, fmt.Sprintf("seed %d", seed), func(dog *watchdog.Dog) {
			o.OnCall = announceTo(dog)
			if out = o.RunSeed(seed); !out.Failed() {
				return
			}
			again := func() *sim.Options {
				run := c.recording(seed)
				run.Focus, run.Source = out.Focus, out.Recording()
				return run
			}
			if passed := passesWithVaryingSnapshots(dog, out, again); passed != nil {
				out = passed
				text = "this seed does not repeat exactly, and snapshots of one state have different bytes. That is " +
					"allowed, but write maps in sorted order if a failure does not replay"
				return
			}
			var first bool
			if text, first = tally.add(out); first {
				text = s.explain(ctx, dog, out, again, !testing.Short())
			}
		})
		s.totals.add(out)
		switch {
		case out.Failed():
			fail(t, text)
		case text != "":
			t.Log(text)
		case out.Drift != "":
			// This is not an error: the fix that the scenario was kept for may have changed the sequence of decisions.
			t.Skipf("the run passes, but is not the one that the scenario's decisions were made for: %s", out.Drift)
		case out.Unasked > 0:
			t.Logf("the run did not reach %d of the scenario's decisions", out.Unasked)
		}
	})
}

// A seedRange is n seeds starting at first. n is not 0, and the range does not overflow.
type seedRange struct{ first, n uint64 }

// seeds returns the seeds to run if -run names none.
func (c *Config) seeds(getenv func(string) string, short bool) (seedRange, error) {
	r := seedRange{first: cmp.Or(c.Base, 1), n: cmp.Or(c.Seeds, seedsDefault)}
	if short {
		r.n = min(r.n, seedsShort)
	}
	what := "Config.Seeds is"
	for _, v := range [...]struct {
		name  string
		value *uint64
	}{{"SEAWORTHY_SEEDS", &r.n}, {"SEAWORTHY_BASE", &r.first}} {
		text := getenv(v.name)
		if text == "" {
			continue
		}
		var err error
		*v.value, err = strconv.ParseUint(text, 0, 64)
		if err != nil {
			return r, fmt.Errorf("%s=%s is not a number from 0 to 2^64-1", v.name, text)
		}
		if v.value == &r.n {
			what = "SEAWORTHY_SEEDS is"
		}
	}
	switch {
	case r.n == 0:
		return r, fmt.Errorf("%s 0: no seed would be run, and the test would pass", what)
	case r.n > seedsMax:
		return r, fmt.Errorf("%s %d: a test runs at most %d seeds; for more, run it again with another SEAWORTHY_BASE",
			what, r.n, seedsMax)
	case r.first > math.MaxUint64-(r.n-1):
		return r, fmt.Errorf("%d seeds from %d on go beyond the largest seed", r.n, r.first)
	}
	return r, nil
}

// artifacts returns the directory for a test's files, or "" if they are not wanted. Without -artifacts, go test would
// delete them when the test ends.
func artifacts(t *testing.T) string {
	if dir := os.Getenv("SEAWORTHY_ARTIFACTS"); dir != "" {
		return filepath.Join(dir, strings.Map(plainRune, t.Name()))
	}
	if !flagIsOn("test.artifacts") {
		return ""
	}
	return t.ArtifactDir()
}

func flagIsOn(name string) bool {
	f := flag.Lookup(name)
	return f != nil && f.Value.String() == "true"
}

// plainRune replaces the characters of a test's name that are not suitable for a file name.
func plainRune(r rune) rune {
	if (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') || strings.ContainsRune("._-=", r) {
		return r
	}
	return '_'
}

// callerPackage returns the package of the test function that is running, however many helpers are in between.
func callerPackage() string {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	pkg := "."
	for f, more := frames.Next(); more && packageOf(f.Function) != "testing"; f, more = frames.Next() {
		pkg = packageOf(f.Function)
	}
	return pkg
}

// packageOf returns the package in the full name of a function, such as
// example.com/m/pkg_test.TestX.func1.
func packageOf(function string) string {
	slash := strings.LastIndexByte(function, '/') + 1
	last, _, _ := strings.Cut(function[slash:], ".")
	return function[:slash] + strings.ReplaceAll(strings.TrimSuffix(last, "_test"), "%2e", ".")
}

// testCommand returns the command that runs this test and no other.
func testCommand(pkg, test string) string {
	return fmt.Sprintf("go test -count=1 -run %s %s", hunt.ShellQuote(exactPattern(test)), pkg)
}

// exactPattern returns the value of -run that selects a test.
func exactPattern(test string) string {
	elements := strings.Split(test, "/")
	for i, e := range elements {
		elements[i] = "^" + regexp.QuoteMeta(e) + "$"
	}
	return strings.Join(elements, "/")
}

// failureText returns everything that a test reports about a failing run.
func failureText(out *hunt.Outcome) string {
	var b strings.Builder
	_ = out.WriteText(&b, hunt.Style{}) // a Builder never fails
	if out.Folder == "" && out.Verdict != sim.Misuse.String() {
		b.WriteString("  run it with -artifacts to keep a folder that explains the failure\n")
	}
	if len(out.Story) > 0 {
		fmt.Fprintf(&b, "before the failure:\n  %s\n", strings.Join(out.Story, "\n  "))
	}
	return b.String()
}
