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

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
)

// A state machine may crash or block the process in which it runs on a fake clock. With Spec.FakeClock, the test binary is
// therefore started again, as a worker that runs the same test function up to the same call of Machine, and does only that.
// The worker repeats the test's set-up and clean-up, which may delete the files of the first process or wait for its locks.
// Only the user can know whether that is safe, so a worker starts only on request.

const (
	// envFakeClock has the effect of Spec.FakeClock on every test.
	envFakeClock = "SEAWORTHY_FAKE_CLOCK"
	// envClockWorker names the directory in which a worker finds its request, and leaves its verdict.
	envClockWorker = "SEAWORTHY_CLOCK_WORKER"
	// envWorkerZone is set in a worker that will change its time zone.
	envWorkerZone = "SEAWORTHY_CLOCK_WORKER_ZONE"
	requestName   = "request.json"
	verdictName   = "verdict.json"
	// workerTime bounds a worker, including the set-up and clean-up of the user's test.
	workerTime = 30 * time.Second
)

// A worker starts as this process did, because the test's set-up runs again in it.
var (
	startEnvironment = os.Environ()
	startDir, _      = os.Getwd() // If it is unknown, the worker inherits the current one.
)

// A worker prepares its zone before the user's test can start goroutines.
func init() {
	if os.Getenv(envWorkerZone) != "" {
		calls.ShareZone()
	}
}

// A clockRequest tells a worker what to do.
type clockRequest struct {
	Test string
	Call int // see machineTest.call
	calls.ClockInput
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

// askWorker runs a worker, and returns its verdict. The lack of one is an obstacle. A crash after the verdict is none: a
// clean-up function crashes if it stops a goroutine that has stayed on the fake clock, and that is what a worker is for.
func (m *machineTest) askWorker(t *testing.T, in calls.ClockInput) (verdict calls.ClockVerdict) {
	dir, err := os.MkdirTemp("", "simtest-")
	if err != nil {
		return calls.ClockVerdict{Obstacle: err.Error()}
	}
	defer os.RemoveAll(dir)
	err = writeJSON(filepath.Join(dir, requestName), clockRequest{Test: m.test, Call: m.call, ClockInput: in})
	if err != nil {
		return calls.ClockVerdict{Obstacle: err.Error()}
	}

	limit := workerTime
	if end, ok := t.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	env := slices.Clip(startEnvironment)
	if !slices.Contains(m.accepted, calls.RiskTimeZone) {
		env = append(env, "TZ=UTC", envWorkerZone+"=1")
	}
	ending := runWorker(m.test, dir, env, limit)
	err = readJSON(filepath.Join(dir, verdictName), &verdict)
	if err != nil {
		return calls.ClockVerdict{Obstacle: "a second process of the test " + ending}
	}
	return verdict
}

var crashLine = regexp.MustCompile(`(?m)^(fatal error|panic): .{0,200}`)

// runWorker runs a worker for a test, and says how it has ended if that was without a verdict.
func runWorker(test, dir string, env []string, limit time.Duration) (ending string) {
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
	cmd.Env = append(env, envClockWorker+"="+dir, "TMPDIR="+dir, "GOTMPDIR="+dir, "TMP="+dir)
	err = runAndEndChildren(cmd)

	text, _ := os.ReadFile(output.Name()) // It only improves the message.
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
// test, whose deferred calls and clean-up then undo its set-up.
func (m *machineTest) work(t *testing.T, dir string) {
	var request clockRequest
	err := readJSON(filepath.Join(dir, requestName), &request)
	if err != nil || request.Test != m.test || request.Call != m.call {
		return
	}

	runtime.GOMAXPROCS(1) // The goroutines take turns, so more threads would only spin.
	test := calls.NewClockTest(t, m.subject, inputSource)
	verdict, _ := m.runOnFakeClock(test, request.ClockInput, m.callTimeout/2)
	test.Close()
	_ = writeJSON(filepath.Join(dir, verdictName), verdict) // The first process notices a missing verdict.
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
