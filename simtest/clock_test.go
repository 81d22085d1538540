package simtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// leases grants the lease that a command names, unless it is held. The mistake chooses a variant, and most are correct.
type leases struct {
	Until map[string]time.Time

	year    int
	swept   time.Time
	stop    chan struct{}
	workers sync.WaitGroup
}

// variant reports whether the mistake has that word.
func variant(word string) bool { return strings.Contains("-"+mistake+"-", "-"+word+"-") }

// outside is served by a goroutine that no bubble contains.
var outside = sync.OnceValue(func() chan chan struct{} {
	requests := make(chan chan struct{})
	go func() {
		for done := range requests {
			close(done)
		}
	}()
	return requests
})

func onFakeClock() bool { return time.Now().Year() == 2000 }

func newLeases() *leases {
	s := &leases{Until: map[string]time.Time{}, swept: time.Now(), stop: make(chan struct{})}
	switch {
	case variant("ticker"), variant("leaked"):
		s.workers.Go(s.tick)
	case variant("timer"):
		s.rearm()
	case variant("listener"):
		s.listen()
	case variant("dated"):
		s.year = time.Now().Year()
	case variant("outside"):
		outside()
	}
	return s
}

func (s *leases) tick() {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-s.stop:
			return
		}
	}
}

func (s *leases) rearm() {
	select {
	case <-s.stop:
	default:
		time.AfterFunc(10*time.Millisecond, s.rearm)
	}
}

func (s *leases) listen() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s.workers.Go(func() { _, _ = l.Accept() })
	s.workers.Go(func() {
		<-s.stop
		_ = l.Close()
	})
}

func (s *leases) Close() {
	if !variant("leaked") {
		close(s.stop)
		s.workers.Wait()
	}
}

func (s *leases) Apply(_, ticks uint64, command, reply []byte) []byte {
	at := time.UnixMilli(int64(ticks) * 10)
	now, term := at, 30*time.Second
	switch {
	case variant("outside"):
		done := make(chan struct{})
		outside() <- done
		<-done
	case variant("stuck") && onFakeClock():
		<-make(chan struct{})
	case variant("panics") && onFakeClock():
		panic("the clock is wrong")
	case variant("sweep") && time.Since(s.swept) > time.Hour:
		s.swept = time.Now()
		clear(s.Until)
	case variant("second"):
		term = time.Second
	case variant("year"):
		term = 365 * 24 * time.Hour
	}
	if variant("local") {
		now = time.Now()
	}

	if variant("date") { // as if the command had a deadline, which no real clock reaches during a test
		return fmt.Append(reply, s.grant(command, at, at, term), time.Now().Year() < 2070)
	}
	granted := s.grant(command, at, now, term)
	if variant("silent") {
		return reply
	}
	return fmt.Append(reply, granted)
}

func (s *leases) grant(name []byte, at, now time.Time, term time.Duration) bool {
	if now.Before(s.Until[string(name)]) {
		return false
	}
	s.Until[string(name)] = at.Add(term)
	return true
}

// live is a read by the local clock, which is no mistake.
func (s *leases) live() map[string]time.Time {
	live := maps.Clone(s.Until)
	maps.DeleteFunc(live, func(_ string, until time.Time) bool { return until.Year() >= 2000 && time.Now().After(until) })
	return live
}

func (s *leases) Query(_, reply []byte) []byte { return fmt.Append(reply, len(s.live())) }

func (s *leases) Snapshot() io.WriterTo {
	text, _ := json.Marshal(s)
	return bytes.NewReader(text)
}

func (s *leases) Restore(r io.Reader) error {
	clear(s.Until)
	return json.NewDecoder(r).Decode(s)
}

func leaseName(r *rand.Rand) []byte { return []byte{byte('a' + r.IntN(4))} }

func TestLeases(t *testing.T) {
	if mistake == "" {
		t.Skip("other tests run it")
	}
	spec := simtest.Spec[*leases]{New: newLeases, Command: leaseName, Query: leaseName, Operations: 8,
		FakeClock: variant("asked")}
	switch {
	case variant("read"):
		spec.State = func(s *leases) any { return s.live() }
	case variant("caller"):
		spec.Command, spec.Query = nil, nil
		spec.Caller = func(_ int, c *sim.Choices) sim.Caller {
			return sim.CallerFunc(func(dst []byte) sim.Operation { return sim.Operation{Bytes: append(dst, byte('a'+c.Choose(2)))} })
		}
	case variant("twice"):
		testStock(t)
	case variant("tidy"):
		defer setUpAndCleanUp(t)()
	case variant("kept"):
		t.Chdir(os.Getenv("PACKAGE_DIR"))
		if err := os.WriteFile("shared", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.Remove("shared") })
		if variant("counted") {
			t.Cleanup(func() { _, _ = os.MkdirTemp(os.Getenv("SETUP_DIR"), "cleanup") })
		}
		spec.Invariant = func(*leases) error {
			_, err := os.Stat("shared")
			return err
		}
	case variant("setup"):
		name := filepath.Join(os.Getenv("SETUP_DIR"), "lock")
		if os.Mkdir(name, 0o700) != nil {
			t.Fatal("another process has the lock")
		}
	}
	simtest.Machine(t, spec)
}

// setUpAndCleanUp creates two directories, of which the test's clean-up removes one, and the returned function the other. It
// also leaves a third, which counts its calls.
func setUpAndCleanUp(t *testing.T) (deferred func()) {
	dir := os.Getenv("SETUP_DIR")
	create := func(pattern string) string {
		name, err := os.MkdirTemp(dir, pattern)
		if err != nil {
			t.Fatal(err)
		}
		return name
	}
	create("counted")
	first, second := create("deferred"), create("cleanup")
	t.Cleanup(func() { _ = os.Remove(second) })
	return func() { _ = os.Remove(first) }
}

func TestComparisonWithTheClockIsFound(t *testing.T) {
	t.Parallel()
	for mistake, patterns := range map[string][]string{
		"local":          {"nondeterministic Apply: the reply to", commands(2), `at 2000-01-01 00:00:`},
		"local-second":   {commands(2)},
		"local-year":     {commands(2)},
		"local-silent":   {"nondeterministic Apply: field Until", commands(2)},
		"local-ticker":   {"applies the commands on 2000-01-01"},
		"local-listener": nil,
		"local-dated":    nil,
		"local-read":     nil,
		"local-caller":   nil,
		"local-twice":    nil,
		"date":           {commands(1)},
		"sweep":          nil,
	} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			out := user{t, "TestLeases", mistake}.fails([]string{"SEAWORTHY_SEEDS=3"}, append(patterns, `depends\s+on\s+the\s+clock`)...)
			if strings.Contains(out, "Ignore: ") {
				t.Errorf("the report advises to ignore all the data:\n%s", out)
			}
		})
	}
}

func TestComparisonWithTheClockIsReplayed(t *testing.T) {
	t.Parallel()
	saved := []string{replay.FindString(user{t, "TestLeases", "local"}.fails([]string{"SEAWORTHY_SEEDS=1"}, "SEAWORTHY_REPLAY"))}
	saved = append(saved, "SEAWORTHY_FAKE_CLOCK=0") // The report's command must work on its own.
	user{t, "TestLeases", "local"}.fails(saved, `depends\s+on\s+the\s+clock`, commands(2))
	out, passed := user{t, "TestLeases", "fixed"}.run(saved...)
	if !passed {
		t.Errorf("the script fails after the fix:\n%s", out)
	}
}

func TestPassSaysWhatTheFakeClockHasTested(t *testing.T) {
	t.Parallel()
	const (
		same       = "decades later got the same results\n"
		background = same + ".*not tested on the fake clock: time that passes"
		cannot     = "not tested: comparisons with time.Now, because the state machine cannot run on a fake clock: "
	)
	for mistake, want := range map[string]string{
		"plain":    same + `[^\n]*--- PASS`,
		"ticker":   background,
		"leaked":   background,
		"timer":    background,
		"listener": background,
		"dated":    same + ".*not compared on the fake clock: the states, because a new state machine",
		"read":     same + ".*not compared on the fake clock: the states, because what is read",
		"outside":  cannot + ".*fatal error: close of synctest channel",
		"panics":   cannot + ".*the clock is wrong",
		"setup":    cannot + "a second process of the test has failed",
	} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			env := []string{"SEAWORTHY_SEEDS=3", "SETUP_DIR=" + t.TempDir()}
			out, passed := user{t, "TestLeases", mistake}.run(env...)
			if !passed || !regexp.MustCompile(want).MatchString(out) {
				t.Errorf("want a pass with %q:\n%s", want, out)
			}
		})
	}
}

// A second process may delete the files of the first, or wait for its locks. If it runs, it leaves nothing behind.
func TestSecondProcessRunsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	const tested = "decades later got the same results"
	for _, c := range []struct {
		name, mistake, variable, says string
		processes                     int
	}{
		{"default", "tidy", "0", "not tested: comparisons with time.Now.* set Spec.FakeClock", 1},
		{"field", "tidy-asked", "0", tested, 2},
		{"variable", "tidy", "1", tested, 2},
		{"no verdict", "tidy-panics-asked", "0", "cannot run on a fake clock", 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			out, passed := user{t, "TestLeases", c.mistake}.run("SEAWORTHY_SEEDS=1", "SEAWORTHY_FAKE_CLOCK="+c.variable, "SETUP_DIR="+dir)
			if !passed || !regexp.MustCompile(c.says).MatchString(out) {
				t.Errorf("want a pass with %q:\n%s", c.says, out)
			}

			left, _ := filepath.Glob(filepath.Join(dir, "*"))
			counted, _ := filepath.Glob(filepath.Join(dir, "counted*"))
			if len(counted) != c.processes || len(left) != len(counted) {
				t.Errorf("want %d set-ups, each with its clean-up, but found %q", c.processes, left)
			}
		})
	}
}

func TestPassWithoutTheSubtestClockSaysSo(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "TestLeases$/^seed=1", "local-asked"}.run()
	if !passed || !strings.Contains(out, "not tested: dependence on the clock, because the subtest clock has not run") {
		t.Errorf("want a pass that names the subtest:\n%s", out)
	}
}

// The clean-up of the second process may remove what the seeds of the first need, so a kept script waits for them.
func TestKeptScriptOfTheFakeClockIsReplayedLast(t *testing.T) {
	t.Parallel()
	report := user{t, "TestLeases", "local"}.fails([]string{"SEAWORTHY_SEEDS=1"}, "SEAWORTHY_REPLAY")
	script, err := os.ReadFile(strings.TrimPrefix(replay.FindString(report), "SEAWORTHY_REPLAY="))
	if err != nil {
		t.Fatal(err)
	}
	pkg := t.TempDir()
	kept := filepath.Join(pkg, "testdata", "simtest", "TestLeases")
	if err := os.MkdirAll(kept, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(kept, "expiry.json"), script, 0o600); err != nil {
		t.Fatal(err)
	}

	env := []string{"SEAWORTHY_SEEDS=1", "SEAWORTHY_FAKE_CLOCK=0", "PACKAGE_DIR=" + pkg}
	user{t, "TestLeases", "local-kept"}.fails(env, `depends\s+on\s+the\s+clock`, `steps are from \S+expiry.json`, "PASS: TestLeases/seed=1")
	out, passed := user{t, "TestLeases", "kept"}.run(env...)
	if !passed || !strings.Contains(out, "expiry.json: on a fake clock") {
		t.Errorf("want a pass that has replayed the script:\n%s", out)
	}

	// A test that has not asked for the fake clock may share its fixtures with later tests, so only the first process cleans up.
	dir := t.TempDir()
	out, passed = user{t, "TestLeases", "kept-counted"}.run(append(env, "SETUP_DIR="+dir)...)
	cleanUps, _ := filepath.Glob(filepath.Join(dir, "*"))
	if !passed || !strings.Contains(out, "expiry.json: on a fake clock") || len(cleanUps) != 1 {
		t.Errorf("want a pass with one clean-up, but found %q:\n%s", cleanUps, out)
	}
}

func TestCallThatIsStuckOnTheFakeClockPasses(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	out, passed := user{t, "TestLeases", "stuck"}.run("SEAWORTHY_SEEDS=1", "SEAWORTHY_CALL_TIMEOUT=20s")
	if !passed || !strings.Contains(out, "cannot run on a fake clock: Apply does not end there") {
		t.Errorf("want a pass that names the call:\n%s", out)
	}
}
