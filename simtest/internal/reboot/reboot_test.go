//go:build linux && (amd64 || arm64)

package reboot_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// The store remembers its open directories in a package variable, and its files hold their own path.
func TestCorrectStores(t *testing.T) {
	testsize.VerySlow(t)
	seeds := testsize.Pick[uint64](5, 200)
	t.Run("persistent", func(t *testing.T) { simtest.PowerLoss(t, storeSpec("restore-clears-first", seeds)) })
	t.Run("on-disk", func(t *testing.T) { simtest.AdaptedPowerLoss(t, storeSpec("restore-clears-first", seeds), asOnDisk) })
	t.Run("replayed", func(t *testing.T) { simtest.AdaptedPowerLoss(t, storeSpec("no-sync", seeds), replaying) })
	t.Run("without-restore", withoutRestore("", seeds))
	t.Run("failed-starts", func(t *testing.T) {
		simtest.PowerLoss(t, storeSpec("empty-log-fails-once", testsize.Pick[uint64](1, 50)))
	})
	t.Run("temporary-file", func(t *testing.T) {
		simtest.PowerLoss(t, afterOpen(1, func(*store) {
			f, err := os.CreateTemp("", "spool")
			must(err)
			must(f.Close())
			must(os.Remove(f.Name()))
		}))
	})
}

func withoutRestore(bug string, seeds uint64) func(*testing.T) {
	spec := storeSpec(bug, seeds)
	spec.Restart = simtest.RestartWithoutRestore
	return func(t *testing.T) { simtest.AdaptedPowerLoss(t, spec, replaying) }
}

// afterOpen returns the Spec of a correct store for which f is called at each start.
func afterOpen(seeds uint64, f func(*store)) simtest.Spec[*store] {
	spec := storeSpec("", seeds)
	spec.Open = func(dir string) (*store, error) {
		s, err := openStore(dir, "")
		if err == nil {
			f(s)
		}
		return s, err
	}
	return spec
}

// A failing test has a name, the subtest that must fail first, and a pattern for its report.
type failing struct {
	name, theme, report string
	// quick marks the few that run at the usual size.
	quick bool
	test  func(*testing.T)
}

func planted(bug, theme, report string) failing {
	return failing{name: bug, theme: theme, report: report, test: func(t *testing.T) { simtest.PowerLoss(t, storeSpec(bug, 0)) }}
}

func plantedIn(kind string, a simtest.Adapter[*store], bug, theme, report string) failing {
	test := func(t *testing.T) { simtest.AdaptedPowerLoss(t, storeSpec(bug, 0), a) }
	return failing{name: kind + "-" + bug, theme: theme, report: report, test: test}
}

func refused(name, report string, spec simtest.Spec[*store]) failing {
	test := func(t *testing.T) { simtest.PowerLoss(t, spec) }
	return failing{name: name, theme: "ext4", report: "cannot test power loss: " + report, quick: true, test: test}
}

func quick(f failing) failing {
	f.quick = true
	return f
}

const outsideVariable = "REBOOT_TEST_OUTSIDE"

var failingTests = []failing{
	quick(planted("no-sync", "ext4", `but a Sync at index \d+ had returned.*log-\d+ (loses|keeps|is torn).*Commit at store_test.go:\d+`)),
	planted("empty-batch-is-not-synced", "ext4", `but a Sync at index \d+ had returned`),
	planted("checkpoint-is-not-synced", "ext4", `Open fails.*checkpoint (loses|keeps|is torn).*writeFile at store_test.go`),
	planted("compaction-writes-in-place", "ext4", `Open fails.*the power fails in Commit`),
	planted("timer-writes-in-place", "ext4", `Open fails.*checkpointPeriodically`),
	planted("close-writes-in-place", "ext4", `Open fails.*the power fails in Close`),
	planted("log-is-removed-first", "ext4", `but a Sync at index \d+ had returned`),
	planted("recovery-rewrites-log", "ext4", `but a Sync at index \d+ had returned.*the power fails in Open`),
	planted("restore-is-not-stored", "ext4", `but the state is.*should be:.*Restore of the snapshot`),
	planted("no-checksum", "ext4", `Applied returns index`),
	planted("torn-tail-is-kept", "ext4", `but a Sync at index \d+ had returned`),
	planted("torn-tail-is-fatal", "ext4", `the process crashes in Open: panic: corrupt log\s+\S+load at store_test.go`),
	planted("zeros-loop", "ext4", `a goroutine may loop without blocking.*replay at store_test.go`),
	planted("rename-is-not-synced", "posix", `the rename of data/checkpoint.new to data/checkpoint is undone`),
	planted("new-log-is-not-synced", "posix", `the creation of data/log-\d+ is undone`),
	planted("cache-is-trusted", "after-kill", `the process is killed.*the power fails.*store_test.go`),
	planted("created-in-place", "first-open", `Open fails.*(is killed|fails) in Open`),
	plantedIn("on-disk", asOnDisk, "no-sync", "ext4", `Open returns index \d+, but a Sync at index \d+ had returned`),
	plantedIn("on-disk", asOnDisk, "restore-is-not-stored", "ext4", `Open returns index \d+, but the state is`),
	quick(plantedIn("replayed", replaying, "replay-is-applied-again", "ext4", `the state after the replay up to index \d+ is`)),
	plantedIn("replayed", replaying, "checkpoint-is-not-synced", "ext4", `Open fails`),
	{name: "without-restore-no-sync", theme: "ext4", report: `which is not restored`, test: withoutRestore("no-sync", 0)},

	refused("outside", `the state machine writes \S+/outside, which is outside`, afterOpen(1, func(*store) {
		must(os.WriteFile(os.Getenv(outsideVariable), nil, 0o600))
	})),
	refused("temporary", `the state machine writes \$TMPDIR/state, which is outside`, afterOpen(1, func(*store) {
		must(os.WriteFile(filepath.Join(os.TempDir(), "state"), nil, 0o600))
	})),
	refused("unseen", `data/unseen is written through cgo`, afterOpen(1, func(s *store) {
		// The simulation sees a raw system call no more than one from C.
		name := append([]byte(filepath.Join(s.dir, "unseen")), 0)
		_, _, _ = syscall.RawSyscall6(syscall.SYS_MKNODAT, 0, uintptr(unsafe.Pointer(&name[0])), syscall.S_IFREG|0o600, 0, 0, 0)
	})),
}

// TestFailing is the subject of the tests below.
func TestFailing(t *testing.T) {
	if os.Getenv(outsideVariable) == "" {
		t.Skip("other tests run this one")
	}
	for _, f := range failingTests {
		t.Run(f.name, f.test)
	}
}

// runFailing runs some subtests of TestFailing in another process, and returns the output of each.
func runFailing(t *testing.T, names []string, env ...string) map[string]string {
	cmd := exec.Command(os.Args[0], "-test.run", fmt.Sprintf("^TestFailing$/^(%s)$", strings.Join(names, "|")))
	cmd.Env = append(cmd.Environ(), append(env, "TMPDIR="+t.TempDir(), outsideVariable+"="+filepath.Join(t.TempDir(), "outside"))...)
	out, _ := cmd.CombinedOutput()

	outputs := map[string]string{}
	for _, part := range strings.Split(string(out), "\n    --- FAIL: TestFailing/")[1:] {
		name, _, _ := strings.Cut(part, " ")
		outputs[name] = part
	}
	if len(outputs) == 0 {
		t.Fatalf("nothing has failed:\n%s", out)
	}
	return outputs
}

func TestMistakesAreFound(t *testing.T) {
	testsize.VerySlow(t)
	var chosen []failing
	var names []string
	for _, f := range failingTests {
		if f.quick || testsize.Full() {
			chosen = append(chosen, f)
			names = append(names, f.name)
		}
	}

	outputs := runFailing(t, names)
	firstTheme := regexp.MustCompile(`--- FAIL: \S+/power-loss/(\S+)`)
	for _, f := range chosen {
		out := outputs[f.name]
		theme := firstTheme.FindStringSubmatch(out)
		if theme == nil || theme[1] != f.theme || !regexp.MustCompile("(?s)"+f.report).MatchString(out) {
			t.Errorf("%s: want a failure of %s that matches %q, got:\n%s", f.name, f.theme, f.report, out)
		} else {
			t.Log(out)
		}
	}
}

// The store of this test fails only the subtest posix.
func TestAcceptedRisks(t *testing.T) {
	const variable = "REBOOT_TEST_ACCEPT"
	if accepted := os.Getenv(variable); accepted != "" {
		spec := storeSpec("rename-is-not-synced", 0)
		spec.AcceptRisks = strings.Fields(accepted)
		simtest.PowerLoss(t, spec)
		return
	}

	testsize.VerySlow(t)
	for _, c := range []struct {
		accepted, seeds, want string
		passes                bool
	}{
		{"first-open ext4 kill", "200", `AcceptRisks: \[\]string\{"first-open", "ext4", "kill", "posix"`, false},
		{"posix after-kill", "8", `accepts the risk: posix, after-kill\n(?s:.*)PASS: \S+/ext4 (?s:.*)SKIP: \S+/posix `, true},
		{"power-loss", "1", `AcceptRisks has "power-loss"`, false},
	} {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.run", "^TestAcceptedRisks$")
		cmd.Env = append(cmd.Environ(), variable+"="+c.accepted, "SEAWORTHY_SEEDS="+c.seeds, "TMPDIR="+t.TempDir())
		out, err := cmd.CombinedOutput()
		if (err == nil) != c.passes || !regexp.MustCompile(c.want).Match(out) {
			t.Errorf("with %q: want %q, got %v:\n%s", c.accepted, c.want, err, out)
		}
	}
}

func TestAFailureRepeatsFromItsSeed(t *testing.T) {
	testsize.FullOnly(t)
	names := []string{"timer-writes-in-place"}
	report := regexp.MustCompile(`(?s)seed (\d+):.*repeat it:`)
	first := report.FindStringSubmatch(runFailing(t, names)[names[0]])
	if first == nil {
		t.Fatal("the test has failed without a report")
	}

	artifacts := t.TempDir()
	out := runFailing(t, names, "SEAWORTHY_BASE="+first[1], "SEAWORTHY_SEEDS=1", "SEAWORTHY_ARTIFACTS="+artifacts)[names[0]]
	story, _, _ := strings.Cut(first[0], "run it with -artifacts")
	if !strings.Contains(out, story) {
		t.Errorf("the seed first gave\n%s\nand then\n%s", story, out)
	}

	// This process is new too, and has the ordinary runtime.
	saved, _ := filepath.Glob(filepath.Join(artifacts, "*", "seed-"+first[1], "data"))
	if len(saved) != 1 {
		t.Fatalf("the saved files are %q", saved)
	}
	if _, err := openStore(saved[0], ""); err == nil || !strings.Contains(story, err.Error()) {
		t.Errorf("the saved files open with the error %v, but the report is\n%s", err, story)
	}
}
