package simtest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A state machine may crash or block the process in which it runs on a fake clock. So the test binary is started again, as
// a worker that runs the same test function up to the same call of Machine, and does only that. The worker repeats the test's
// set-up and clean-up, which may delete the files of the first process or wait for its locks. Only the user can know whether
// that is safe, so a worker starts only on request.

const (
	// envFakeClock has the effect of Spec.FakeClock on every test.
	envFakeClock = "SEAWORTHY_FAKE_CLOCK"
	// envClockWorker names the directory in which a worker finds its request, and leaves its verdict.
	envClockWorker = "SEAWORTHY_CLOCK_WORKER"
	requestName    = "request.json"
	verdictName    = "verdict.json"
	// workerTime bounds a worker, including the set-up and clean-up of the user's test.
	workerTime = 30 * time.Second
	// workerDone is the exit code of a worker that skips the clean-up. With zero, the race detector would wait for a second.
	workerDone = 3
)

// A worker starts as this process did, because the test's set-up runs again in it.
var (
	startEnvironment = os.Environ()
	startDir, _      = os.Getwd() // If it is unknown, the worker inherits the current one.
)

// A clockRequest tells a worker what to do.
type clockRequest struct {
	Test string
	Call int // see machineTest.call

	// One of these is set.
	Logs   int          // the number of random logs
	Log    []core.Entry // the log of a simulation
	Script *calls.Script
}

// machineCalls counts the calls of Machine by each running test.
var machineCalls = struct {
	sync.Mutex
	byTest map[*testing.T]int
}{byTest: map[*testing.T]int{}}

func countCall(t *testing.T) int {
	machineCalls.Lock()
	defer machineCalls.Unlock()
	t.Cleanup(func() {
		machineCalls.Lock()
		defer machineCalls.Unlock()
		delete(machineCalls.byTest, t)
	})
	machineCalls.byTest[t]++
	return machineCalls.byTest[t]
}

// finish ends a test after all its subtests. The fake clock comes last, when no state machine is open, no subtest needs what
// the worker's clean-up may remove, and no other bug can be taken for a dependence on the clock.
func (m *machineTest) finish(t *testing.T) {
	verified := m.subject.Coverage()
	if m.subject.Concurrent && runtime.GOMAXPROCS(0) == 1 {
		verified += "\ncalls have hardly overlapped, because GOMAXPROCS is 1"
	}
	for _, kept := range m.clockScripts {
		m.replayOnFakeClock(t, kept.name, kept.script)
	}

	switch {
	case m.clockRequest == nil: // The user has left the subtest out, with -short, -run or -skip.
		verified += "\nnot tested: dependence on the clock, because the subtest clock has not run"
	case !m.fakeClock:
		verified += "\nnot tested: comparisons with time.Now, as in an expiry; to test them in a second process, set " +
			"Spec.FakeClock or " + envFakeClock + "=1"
	case !t.Failed() && !m.stalled.Load():
		verdict := m.askWorker(t, *m.clockRequest)
		if verdict.Report != "" {
			fail(t, verdict.Report+"\n"+m.replayAdvice(verdict.Script, artifacts(t)))
		}
		verified += "\n" + verdict.Note
	}
	m.conclude(t, evidence{verified: verified, vacuous: m.subject.Vacuous()})
}

// planFakeClock tells finish what to run if the user has asked for the fake clock. log is needed only if the Spec has no
// generator of commands.
func (m *machineTest) planFakeClock(log []core.Entry) {
	// One log costs a small part of a seed. Three cover all gaps between commands.
	const logsMin, logsMax, logsOnDiskMax = 3, 24, 6
	most := uint64(logsMax)
	if m.subject.Files {
		most = logsOnDiskMax
	}
	m.clockRequest = &clockRequest{Logs: int(min(max(m.seeds.n/2, logsMin), most, m.seeds.n))}
	if m.subject.Command == nil {
		m.clockRequest = &clockRequest{Log: log}
	}
}

// A clockScript is a script that needs a fake clock, with the name of its file.
type clockScript struct {
	name   string
	script calls.Script
}

// replayOnFakeClock is replay for a script that needs a fake clock. Whoever keeps or names such a script has asked for a worker.
func (m *machineTest) replayOnFakeClock(t testing.TB, name string, s calls.Script) {
	t.Helper()
	verdict := m.askWorker(t, clockRequest{Script: &s})
	if verdict.Report == "" {
		t.Logf("%s: %s", name, verdict.Note)
		return
	}
	m.failed.Store(true)
	fail(t, verdict.Report+"\nthese steps are from "+name)
}

// askWorker runs a worker, and returns its verdict. If there is none, the verdict is a note that says why.
func (m *machineTest) askWorker(t testing.TB, request clockRequest) (verdict calls.ClockVerdict) {
	if os.Getenv(envClockWorker) != "" { // A fuzz test replays its scripts in a worker too.
		return calls.NoFakeClock("this is the second process")
	}
	dir, err := os.MkdirTemp("", "simtest-")
	if err != nil {
		return calls.NoFakeClock(err.Error())
	}
	defer os.RemoveAll(dir)
	request.Test = m.test
	request.Call = m.call
	err = writeJSON(filepath.Join(dir, requestName), request)
	if err != nil {
		return calls.NoFakeClock(err.Error())
	}

	limit := workerTime
	if test, ok := t.(*testing.T); ok {
		if end, ok := test.Deadline(); ok {
			limit = min(limit, time.Until(end)/2)
		}
	}
	ending := runWorker(m.test, dir, limit)
	err = readJSON(filepath.Join(dir, verdictName), &verdict)
	if err != nil {
		return calls.NoFakeClock("a second process of the test " + ending)
	}
	return verdict
}

var crashLine = regexp.MustCompile(`(?m)^(fatal error|panic): .{0,200}`)

// runWorker runs a worker for a test, and says how it has ended if that was without a verdict.
func runWorker(test, dir string, limit time.Duration) (ending string) {
	self, err := os.Executable()
	if err != nil {
		return "cannot be started: " + err.Error()
	}
	output, err := os.Create(filepath.Join(dir, "output")) // A pipe would stay open in any process that the worker leaves.
	if err != nil {
		return "cannot be started: " + err.Error()
	}
	defer output.Close()

	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, self, workerArguments(test)...)
	cmd.Dir = startDir
	cmd.Stderr = output
	cmd.Env = append(slices.Clip(startEnvironment), envClockWorker+"="+dir, "TMPDIR="+dir, "GOTMPDIR="+dir, "TMP="+dir)
	err = runAndEndChildren(cmd)

	text, _ := os.ReadFile(output.Name()) // It only improves the note.
	switch crash := crashLine.Find(text); {
	case ctx.Err() != nil:
		return fmt.Sprintf("has not finished within %v", limit.Round(time.Second))
	case crash != nil:
		return "has crashed with " + string(crash)
	case err != nil:
		return "has failed: " + err.Error()
	}
	return "has not reached this call"
}

// workerArguments select a test, but none of its subtests, and repeat the user's own flags.
func workerArguments(test string) []string {
	arguments := []string{"-test.run=" + exactPattern(test) + "/^$", "-test.timeout=" + (2 * workerTime).String()}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.short" || !strings.HasPrefix(f.Name, "test.") {
			arguments = append(arguments, "-"+f.Name+"="+f.Value.String())
		}
	})
	return slices.Concat(arguments, []string{"--"}, flag.Args())
}

// work is all that Machine does in a worker. It returns only if the request is for another call. Otherwise it ends the
// test, whose deferred calls and clean-up then undo its set-up, or the process if only a script has asked for the fake clock.
func (m *machineTest) work(t *testing.T, dir string) {
	var request clockRequest
	err := readJSON(filepath.Join(dir, requestName), &request)
	if err != nil || request.Test != m.test || request.Call != m.call {
		return
	}

	runtime.GOMAXPROCS(1) // The goroutines take turns, so more threads would only spin.
	verdicts := make(chan calls.ClockVerdict, 1)
	stall := watchdog.Watch(m.callTimeout/2, func(dog *watchdog.Dog) {
		test := calls.NewClockTest(t, m.subject, dog)
		switch {
		case request.Script != nil:
			verdicts <- test.Replay(*request.Script)
		case request.Logs > 0:
			verdicts <- test.Search(request.Logs, inputSource)
		default:
			verdicts <- test.Shift(request.Log)
		}
	})

	verdict := calls.NoFakeClock("it is stuck there")
	if stall == nil {
		verdict = <-verdicts
	} else if n := len(stall.Calls); n > 0 {
		verdict = calls.NoFakeClock(stall.Calls[n-1].Method + " does not end there")
	}
	_ = writeJSON(filepath.Join(dir, verdictName), verdict) // The first process notices a missing verdict.

	if !m.fakeClock {
		// The test does not expect a second process. Its clean-up, or that of TestMain, might remove a fixture that other tests
		// of the first process still need.
		os.Exit(workerDone)
	}
	t.SkipNow()
}

func writeJSON[T any](name string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o600)
}

func readJSON[T any](name string, value *T) error {
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}
