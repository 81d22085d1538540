package simtest_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// The tests in this file run failing tests in other processes, and read what a user would read. adapter/planted has
// more kinds of bug.

// mistake is the mistake that this process makes.
var mistake = os.Getenv("MISTAKE")

func deeper(n int) int {
	if n < 0 {
		return 0
	}
	return deeper(n+1) + 1
}

// deletions counts those of all tables. Only several seeds together exceed deletionsMax.
var deletions atomic.Int64

const deletionsMax = 5000

// makeMistake misbehaves when a key that exists is deleted.
func (t *table) makeMistake(verb, key string) {
	if _, exists := t.values[key]; !exists || verb != "del" {
		return
	}
	switch mistake {
	case "clock":
		t.values["deleted"] = int(time.Now().UnixMilli())
	case "stamp", "ignored-stamp":
		t.node = uint64(time.Now().UnixNano())
	case "sequence":
		t.node++
	case "host":
		host, _ := os.Hostname()
		t.values[host] = 1
	case "global":
		if deletions.Add(1) > deletionsMax {
			panic("too many deletions")
		}
	case "count":
		t.values["deleted"]++
	case "panic":
		panic("no\x1b[2J way")
	case "loop":
		for n := 0; n >= 0; n = (n + 1) % 7 {
		}
	case "deadlock":
		t.mu.Lock()
	case "stuck-panic":
		defer func() { select {} }()
		panic("stuck")
	case "recursion":
		t.reads = deeper(0)
	}
}

func TestMistakenMachine(t *testing.T) {
	spec := simtest.Spec[*table]{New: newTable, Command: command}
	switch mistake {
	case "":
		t.Skip("other tests run it")
	case "statistic":
		spec.Query = func(*rand.Rand) []byte { return []byte("a") }
	case "invariant":
		spec.Invariant = func(t *table) error {
			if len(t.values) > 2 {
				return errors.New("too many keys")
			}
			return nil
		}
	case "no-effect":
		spec.Command = func(*rand.Rand) []byte { return []byte("del a 0") }
	case "ignored-stamp":
		spec.Ignore = []string{"node"}
	case "file":
		f, _ := os.Open(".")
		spec.State = func(*table) any { return struct{ db *os.File }{f} }
	case "huge", "huge-and-slow":
		var first sync.Once // Only one state is huge, to keep the test quick.
		spec.State = func(t *table) any {
			var shards [][]byte
			first.Do(func() { shards = slices.Repeat([][]byte{make([]byte, 1<<20)}, 65) })
			if shards != nil {
				return struct{ shards [][]byte }{shards}
			}
			for mistake == "huge-and-slow" {
				runtime.Gosched()
			}
			return t.values
		}
	case "unsafe":
		spec.State = func(t *table) any { return struct{ root unsafe.Pointer }{unsafe.Pointer(t)} }
	case "address":
		spec.State = func(t *table) any { return struct{ root uintptr }{uintptr(unsafe.Pointer(t))} }
	case "closure":
		spec.Ignore = []string{"reads"}
		spec.State = func(t *table) any {
			return struct {
				*table
				next func()
			}{t, func() {}}
		}
	case "meddling", "clumsy":
		spec.Command, spec.NextCommand = nil, func(r *rand.Rand, t *table, past []simtest.Exchange) []byte {
			t.reads++
			if mistake == "clumsy" {
				return past[0].Command
			}
			return command(r)
		}
	case "no-command":
		spec.Command = nil
	case "second-call":
		simtest.Machine(t, spec)
		spec.Invariant = func(*table) error { return errors.New("always") }
	}
	simtest.Machine(t, spec)
}

// sum is a state machine for Seeds. Every command adds one.
type sum struct{ n, commands int }

func (s *sum) Apply(_, _ uint64, _, reply []byte) []byte {
	s.commands++
	if mistake == "loop" && s.n == 3 {
		for s.n > 0 {
			s.commands++
		}
	}
	if mistake != "logic" || s.n != 3 {
		s.n++
	}
	return s.Query(nil, reply)
}

func (s *sum) Query(_, reply []byte) []byte { return fmt.Append(reply, s.n) }
func (s *sum) Digest() uint64               { return uint64(s.n<<20 + s.commands) }
func (s *sum) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(s.n, s.commands)) }

func (s *sum) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &s.n, &s.commands)
	if mistake == "forget" {
		s.commands = 0
	}
	return err
}

type sumWorkload struct{}

func (sumWorkload) Machine() replica.StateMachine { return &sum{} }
func (sumWorkload) Model() linearizability.Model  { return sumWorkload{} }
func (sumWorkload) Init() any                     { return 0 }

func (sumWorkload) Step(state any, _, output []byte) (any, bool, error) {
	n := state.(int) + 1
	return n, output == nil || string(output) == strconv.Itoa(n), nil
}

func (sumWorkload) Caller(int, *sim.Choices) sim.Caller {
	return sim.CallerFunc(func(dst []byte) sim.Operation { return sim.Operation{Bytes: append(dst, "add"...)} })
}

func TestMistakenWorkload(t *testing.T) {
	if mistake == "" {
		t.Skip("other tests run it")
	}
	s := simtest.ScenarioFile(t, "testdata/restart.json")
	s.FaultNanos, s.SnapshotBytes = 2e9, 256
	simtest.Seeds(t, simtest.Config{Scenario: s, FailuresMax: 1, Workload: func() sim.Workload { return sumWorkload{} }})
}

// A user runs one test with one mistake.
type user struct {
	*testing.T
	test, mistake string
}

// command returns the command that runs the test.
func (u user) command(env ...string) *exec.Cmd {
	// With -v, the lines of parallel seeds would come between those of a report.
	cmd := exec.CommandContext(u.Context(), os.Args[0], "-test.v", "-test.parallel=1", "-test.run", "^"+u.test+"$")
	cmd.Env = append(os.Environ(), "MISTAKE="+u.mistake, "SEAWORTHY_SEEDS=5", "SEAWORTHY_BASE=", "SEAWORTHY_ARTIFACTS=",
		"SEAWORTHY_FAKE_CLOCK=", "TMPDIR="+u.TempDir())
	cmd.Env = append(cmd.Env, env...)
	return cmd
}

// run returns the output of the test, and whether it passed.
func (u user) run(env ...string) (string, bool) {
	out, err := u.command(env...).CombinedOutput()
	return string(out), err == nil
}

// fails runs the test, which must fail with an output that matches all the patterns.
func (u user) fails(env []string, patterns ...string) string {
	u.Helper()
	out, passed := u.run(env...)
	for _, p := range patterns {
		if passed || !regexp.MustCompile(p).MatchString(out) {
			u.Fatalf("want a failure with %q:\n%s", p, out)
		}
	}
	return out
}

var replay = regexp.MustCompile(`SEAWORTHY_REPLAY=\S+`)

// commands matches a list of exactly n commands.
func commands(n int) string { return fmt.Sprintf(`commands:\n(\s+\d+\. .*\n){%d}\s+[a-z]`, n) }

func TestReportsOfMachine(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for mistake, patterns := range map[string][]string{
		"panic":      {`panic in Apply: no\\x1b\[2J way\n\s+simtest_test.\(\*table\).makeMistake at `, commands(2)},
		"clock":      {"nondeterministic Apply: field values", "so it reads the\\s+clock", commands(2)},
		"statistic":  {"query mutates: field reads", "list it in Spec.Ignore"},
		"invariant":  {"invariant violated: too many keys", commands(3)},
		"no-effect":  {"no command changed any state"},
		"file":       {`type \*os.File in db`, "Set Spec.State"},
		"unsafe":     {`type unsafe.Pointer in root`, "Set Spec.State"},
		"address":    {`type uintptr in root`, "Set Spec.State"},
		"meddling":   {"a generator may only read"},
		"clumsy":     {`the generator panics: .*out of range.*\n\s+simtest_test.TestMistakenMachine`},
		"no-command": {"the Spec needs Command"},
	} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			user{t, "TestMistakenMachine", mistake}.fails(nil, patterns...)
		})
	}
}

func TestPassSaysWhatWasCompared(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "TestMistakenMachine", "closure"}.run("SEAWORTHY_SEEDS=1")
	for _, want := range []string{`compared [1-9]\d+ states with the reference, [1-9]\d* of them just restored; the largest had 8 values`,
		`not compared: next \(func\(\)\): if it holds`, `table.node \(uint64\): it differs`, `table.reads \(int\): it is in Spec.Ignore`} {
		if !passed || !regexp.MustCompile(want).MatchString(out) {
			t.Fatalf("want a pass with %q:\n%s", want, out)
		}
	}
}

func TestReportsOfLiveSnapshots(t *testing.T) {
	t.Parallel()
	const kind = "snapshot shares memory with live state: field table.values"
	user{t, "TestFuzzySnapshots", "live"}.fails(nil, kind, commands(1), "Spec.FuzzySnapshots to test")
	user{t, "TestFuzzySnapshots", "count"}.fails(nil, kind, commands(2), "which has replayed")
}

func TestScriptIsReplayed(t *testing.T) {
	t.Parallel()
	u := user{t, "TestMistakenMachine", "merge"}
	want := []string{"Restore keeps old state: field values\n", commands(2)}
	script := replay.FindString(u.fails(nil, want...))
	if out := u.fails([]string{script}, want...); strings.Contains(out, "seed=") {
		t.Errorf("the replay ran seeds:\n%s", out)
	}
	if out, passed := (user{t, u.test, "none"}).run(script); !passed {
		t.Errorf("the replay fails after the fix:\n%s", out)
	}
	user{t, "TestMachine", "merge"}.fails(nil, "FAIL: TestMachine/script=format-1")

	name := filepath.Join(t.TempDir(), "script.json")
	for text, says := range map[string]string{
		`{"seaworthy_script": 2}`:  "a newer version",
		strings.Repeat("x", 2<<20): "not a script",
		`[`:                        "not a script",
		`{"seaworthy_script": 1, "steps": [{"op": "apply"}]}`:                    "needs a replica",
		`{"seaworthy_script": 1, "log": [{"index": 0}], "steps": [{"op": "x"}]}`: "out of order",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		u.fails([]string{"SEAWORTHY_REPLAY=" + name}, says)
	}
}

func TestStuckCodeIsReported(t *testing.T) {
	t.Parallel()
	const repeat = `repeat it:\n\s+go test .*(seed=\d|clock)`
	for _, c := range []struct{ test, mistake, headline, frame string }{
		{"TestMistakenMachine", "deadlock", "deadlock: Apply of `del ", "makeMistake"},
		{"TestMistakenMachine", "stuck-panic", "panic: the code below has panicked", "makeMistake"},
		{"TestMistakenMachine", "recursion", "stack overflow: Apply of `del ", "deeper at .*, calling itself"},
		{"TestMistakenWorkload", "loop", "endless loop: Apply of `add`", `\(\*sum\).Apply`},
	} {
		t.Run(c.mistake, func(t *testing.T) {
			timeout := "SEAWORTHY_CALL_TIMEOUT=500ms"
			if c.mistake == "recursion" {
				timeout = "SEAWORTHY_CALL_TIMEOUT=1m"
				if !testsize.Full() {
					t.Skip("it fills 256 MB of stack")
				}
			}
			t.Parallel()
			u, env := user{t, c.test, c.mistake}, []string{timeout, "GOMAXPROCS=1"}
			report := u.fails(env, c.headline, c.frame, repeat)
			if c.mistake == "deadlock" {
				u.repeats(report, 1, c.headline, env...)
			}
		})
	}
}

// A failure of a full workload is explained and shrunk too, and its small run can be replayed, traced and analyzed.
func TestSmallRunOfAWorkload(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	u := user{t, "TestMistakenWorkload", "logic"}
	small := replay.FindString(u.fails([]string{"SEAWORTHY_SEEDS=1"}, "wrong reply: the reply to `add`", commands(4)))
	summary, err := os.ReadFile(filepath.Join(strings.TrimPrefix(small, "SEAWORTHY_REPLAY="), "summary.txt"))
	if err != nil || !regexp.MustCompile(`\b[4-8] operations`).Match(summary) || !strings.Contains(string(summary), small) {
		t.Errorf("want a small run of 4 to 8 operations, with its own command; %v\n%s", err, summary)
	}
	u.fails([]string{small, "SEAWORTHY_TRACE=1", "SEAWORTHY_FATE=1"}, "wrong reply", "leader", "runs that still failed")
	// The overlay says that the code has changed, although the commit has not.
	out, passed := user{t, u.test, "none"}.run(small, "SEAWORTHY_FATE=1", "SEAWORTHY_OVERLAY=fixed")
	if !passed || !strings.Contains(out, "no longer fails") {
		t.Errorf("after the fix:\n%s", out)
	}
	if testsize.Full() {
		user{t, u.test, "forget"}.fails([]string{"SEAWORTHY_SEEDS=1"}, "incomplete snapshot: field commands", commands(1))
	}
}

// CI keeps the files of a failure, so they say what the terminal says, and nothing about elections.
func TestFilesOpenWithTheDiagnosis(t *testing.T) {
	testsize.Slow(t)
	for _, c := range []struct {
		test, mistake, headline string
		files                   int
	}{
		{"TestMistakenMachine", "merge", "Restore keeps old state: field values", 2},
		{"TestMistakenWorkload", "logic", "wrong reply: the reply to `add`", 4}, // the shrunk run has its own
	} {
		t.Run(c.test, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			user{t, c.test, c.mistake}.fails([]string{"SEAWORTHY_ARTIFACTS=" + dir, "GOMAXPROCS=1"}, c.headline)

			files := 0
			err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
				opening, known := map[string]string{"summary.txt": "^", "report.html": "<body>\n<h1>"}[filepath.Base(name)]
				if err != nil || !known {
					return err
				}
				files++
				text, err := os.ReadFile(name)
				if !regexp.MustCompile(opening+c.headline).Match(text) || !replay.Match(text) ||
					strings.Contains(string(text), "leader") {
					t.Errorf("%s has:\n%s", name, text)
				}
				return err
			})
			if err != nil || files != c.files {
				t.Errorf("found %d files, want %d: %v", files, c.files, err)
			}
		})
	}
}

func TestReplayRunsOnlyWhatItNames(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	script := replay.FindString(user{t, "TestMistakenMachine", "merge"}.fails(nil))
	simulated := replay.FindString(user{t, "TestMistakenWorkload", "logic"}.fails([]string{"SEAWORTHY_SEEDS=1"}))
	for _, c := range []struct{ test, setting string }{
		{"TestMistakenWorkload", script}, {"TestRegressions", script}, {"FuzzTable", script},
		{"TestMistakenMachine", simulated}, {"TestRegressions", simulated}, {"FuzzTable", simulated},
	} {
		out, passed := user{t, c.test, "logic"}.run(c.setting)
		if !passed || !strings.Contains(out, "--- SKIP: "+c.test+" ") {
			t.Errorf("%s is not skipped with %s:\n%s", c.test, c.setting, out)
		}
	}
}

func TestHugeStateFailsOnlyIfItIsTooSlow(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "TestMistakenMachine", "huge"}.run("SEAWORTHY_SEEDS=1")
	if !passed {
		t.Errorf("a huge state fails the test:\n%s", out)
	}
	out, passed = user{t, "TestMistakenMachine", "huge-and-slow"}.run("SEAWORTHY_CALL_TIMEOUT=3s")
	if passed || !strings.Contains(out, "state too large") || !strings.Contains(out, "65 MiB in field shards") {
		t.Errorf("the report does not name the huge field:\n%s", out)
	}
}
