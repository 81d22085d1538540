package servicetest

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/printed"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
)

// mistake is the mistake that the services of this process make.
var mistake = os.Getenv("MISTAKE")

// runTests runs tests in another process, with some flags and more environment variables.
func runTests(t *testing.T, flags []string, env ...string) ([]byte, error) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{"-test.short"}, flags...)...)
	cmd.Env = append(os.Environ(), "SEAWORTHY_ARTIFACTS=", "SEAWORTHY_SEEDS=", "SEAWORTHY_BASE=", "TMPDIR="+t.TempDir())
	cmd.Env = append(cmd.Env, env...)
	return cmd.CombinedOutput()
}

// fails runs a test with a mistake in another process, and returns its output, which must match want.
func fails(t *testing.T, test, mistake, want string) string {
	t.Helper()
	out, err := runTests(t, []string{"-test.run", "^" + test + "$/seed"}, "MISTAKE="+mistake)
	if err == nil || !regexp.MustCompile(want).Match(out) {
		t.Errorf("%s: want a failure with %q:\n%s", mistake, want, out)
	}
	return string(out)
}

// warns runs a test in another process. It must pass, and log a text once.
func warns(t *testing.T, test, want string) {
	t.Helper()
	out, err := runTests(t, []string{"-test.v", "-test.run", "^" + test + "$/seed"})
	if err != nil || strings.Count(string(out), want) != 1 {
		t.Errorf("%s: %v; want one warning with %q:\n%s", test, err, want, out)
	}
}

type journal struct {
	Total   int64
	Lines   []line
	Current *line
	Rounded rounded
	Hidden  unsafe.Pointer `json:"-"`
	Last    service.Entry
}

type line struct {
	Amount int64
	Rate   float64
	Memo   string
	At     time.Time
	Parts  []line
}

// rounded loses its last digit in JSON.
type rounded struct{ n int64 }

func (r rounded) MarshalJSON() ([]byte, error) { return json.Marshal(r.n / 10) }

func (r *rounded) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, &r.n)
	r.n *= 10
	return err
}

func (l line) depth() (n int) {
	for _, part := range l.Parts {
		n = max(n, part.depth())
	}
	return n + 1
}

func (j *journal) add(e service.Entry, l line) error {
	if l.Amount <= 0 || (l.Amount > math.MaxInt64-j.Total && mistake != "overflow") {
		return errors.New("the amount is out of range")
	}
	switch {
	case mistake == "string" && len(l.Memo) > 255, mistake == "time" && l.At.Year() > 2262, mistake == "depth" && l.depth() > 16,
		mistake == "empty" && l.Parts != nil && len(l.Parts) == 0, mistake == "date" && e.Date.Month() == time.January,
		mistake == "random" && e.Rand().IntN(20) == 0:
		panic("unexpected " + mistake)
	case mistake == "alias" && j.Current != nil:
		j.Current.Memo += "!"
	case mistake == "expiry" && time.Now().Year() > 2070:
		return errors.New("the journal is closed")
	case mistake == "marshal":
		j.Rounded.n++
	case mistake == "unsafe":
		j.Hidden = unsafe.Pointer(new(1))
	}
	l.Parts = nil
	j.Total, j.Lines, j.Last = j.Total+l.Amount, append(j.Lines[:len(j.Lines)%8], l), e
	if mistake == "alias" {
		j.Current = &j.Lines[len(j.Lines)-1]
	}
	return nil
}

// Without a mistake, no awkward value raises an alarm.
func TestJournal(t *testing.T) {
	s := &service.Service[journal]{Name: "journal"}
	added := service.Events[float64](s, "added")
	service.Command(s, "add", func(j *journal, e service.Entry, l line) (bool, error) {
		if mistake == "event" {
			l.Rate = rand.Float64()
		} else if mistake == "infinite" {
			l.Rate *= 2
		}
		added.Emit(e, l.Rate)
		l.Rate = 0
		return true, j.add(e, l)
	})
	service.Query(s, "lines", func(j *journal, _ struct{}) ([]line, error) { return j.Lines, nil })
	seeds := 3
	if testsize.Quick() && mistake == "" {
		seeds = 1
	}
	Simulate(t, s, Options[journal]{Seeds: seeds, Invariant: func(j *journal) error {
		if j.Total < 0 {
			return errors.New("the total has overflowed")
		}
		return nil
	}})
}

func TestMistakesAreFound(t *testing.T) {
	testsize.Slow(t)
	for _, mistake := range []string{"string", "time", "depth", "empty", "date", "random"} {
		fails(t, "TestJournal", mistake, "panic in Apply: unexpected "+mistake)
	}
	if out := fails(t, "TestJournal", "overflow", "invariant violated: the total has overflowed"); strings.Contains(out, "succeeded") {
		t.Errorf("a failed test counts its calls:\n%s", out)
	}
	fails(t, "TestJournal", "event", `nondeterministic Apply: the reply to add(?s:.*)"added"`)
	fails(t, "TestJournal", "infinite", "an event of the stream added cannot be encoded")
	fails(t, "TestJournal", "unsafe", "unsafe.Pointer in Hidden")
	for mistake, want := range map[string]string{
		"alias":   "aliased pointers: field Current and field Lines share memory",
		"marshal": `incomplete snapshot: field Rounded.n(?s:.*)own\s+MarshalJSON`,
	} {
		if out := fails(t, "TestJournal", mistake, want); strings.Contains(out, "WriteTo") || strings.Contains(out, "Restore") {
			t.Errorf("the report names methods that the service does not have:\n%s", out)
		}
	}
}

func TestPrintedCommandsRepeatTheFailure(t *testing.T) {
	t.Parallel()
	const pkg = "github.com/seaworthy-raft/seaworthy/service/servicetest"
	for _, c := range []struct {
		mistake, subtests, want string
		commands                int
	}{
		{"marshal", "seed", "incomplete snapshot: field Rounded.n", 2},
		{"expiry", "fake-clock", `depends\s+on\s+the\s+clock`, 1},
	} {
		env := append(os.Environ(), "SEAWORTHY_ARTIFACTS=", "SEAWORTHY_SEEDS=", "SEAWORTHY_BASE=", "TMPDIR="+t.TempDir(), "MISTAKE="+c.mistake)
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestJournal$/"+c.subtests)
		cmd.Env = env
		report, _ := cmd.CombinedOutput()
		printed.Repeat(t, string(report), env, pkg, c.commands, c.want)
	}
}

// everything has a field of each kind that the generators know.
type everything struct {
	Small   int8
	Large   uint64
	Single  float32
	Double  float64 `json:",omitempty"`
	Text    string
	Bytes   []byte
	At      *time.Time
	For     time.Duration
	Big     *big.Int
	Number  json.Number
	Raw     json.RawMessage
	ByTime  map[time.Time]bool
	ByID    map[int64][]string `json:",omitempty"`
	ID      [4]byte
	Address netip.Addr
	Next    *everything
}

// A service that keeps, returns and emits whatever it accepts is correct.
func TestNoFalseAlarm(t *testing.T) {
	testsize.Slow(t)
	type kept struct{ Last [2]everything }
	s := &service.Service[kept]{Name: "echo"}
	events := service.Events[everything](s, "events")
	service.Command(s, "keep", func(k *kept, e service.Entry, v everything) (everything, error) {
		k.Last[e.Index%2] = v
		events.Emit(e, v)
		return v, nil
	})
	service.Query(s, "last", func(k *kept, _ struct{}) (kept, error) { return *k, nil })
	service.Query(s, "echo", func(_ *kept, v map[string]any) (any, error) { return v, nil })
	Simulate(t, s, Options[kept]{Seeds: testsize.Pick(1, 10)})
}
