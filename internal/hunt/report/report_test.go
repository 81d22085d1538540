package report_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/report"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// lock is a user's state machine with a bug: sometimes a client releases a lock that it does not hold.
type lock struct {
	Token int
	Owner string
}

func (l *lock) Apply(_, _ uint64, command, reply []byte) []byte {
	switch verb, client, _ := strings.Cut(string(command), " "); {
	case verb == "take" && l.Owner == "":
		l.Token, l.Owner = l.Token+1, client
	case verb == "free" && (l.Owner == client || l.Token%3 == 2):
		l.Owner = ""
	}
	return l.Query(nil, reply)
}

func (l *lock) Query(_, reply []byte) []byte { return fmt.Appendf(reply, "%d %q", l.Token, l.Owner) }
func (l *lock) Snapshot() io.WriterTo        { return strings.NewReader(string(l.Query(nil, nil))) }

func (l *lock) Restore(r io.Reader) error {
	_, err := fmt.Fscanf(r, "%d %q", &l.Token, &l.Owner)
	return err
}

func (l *lock) Digest() uint64 {
	var sum replica.Checksum
	fmt.Fprint(&sum, l.Token, l.Owner)
	return sum.Sum64()
}

type model struct{}

func (model) Init() any { return lock{} }

func (model) Step(state any, input, output []byte) (any, bool, error) {
	now := state.(lock)
	if client, ok := strings.CutPrefix(string(input), "take "); ok && now.Owner == "" {
		now = lock{now.Token + 1, client}
	} else if string(input) == "free "+now.Owner {
		now.Owner = ""
	}
	return now, output == nil || string(output) == fmt.Sprintf("%d %q", now.Token, now.Owner), nil
}

// workload has clients whose names begin with this.
type workload struct{ name string }

func (workload) Machine() replica.StateMachine { return &lock{} }
func (workload) Model() linearizability.Model  { return model{} }
func (w workload) Caller(n int, c *sim.Choices) sim.Caller {
	return sim.CallerFunc(func(dst []byte) sim.Operation {
		verb := []string{"take", "free", "see"}[c.Choose(3)]
		return sim.Operation{Bytes: fmt.Appendf(dst, "%s %s%d", verb, w.name, n), Read: verb == "see"}
	})
}

func (w workload) options() *sim.Options {
	return &sim.Options{Workload: func() sim.Workload { return w }}
}

// mute is a host that sends nothing to replica 3, so that the cluster never converges.
type mute struct{ replica.Host }

func (h mute) Send(m *core.Message) {
	if m.To != 3 {
		h.Host.Send(m)
	}
}

func muted() *sim.Options {
	return &sim.Options{Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return mute{next} }}
}

// starving sends replica 3 heartbeats, and no entries.
type starving struct{ replica.Host }

func (h starving) Send(m *core.Message) {
	if m.To != 3 || (len(m.AppendEntries.Entries) == 0 && m.InstallSnapshot == nil) {
		h.Host.Send(m)
	}
}

// forgetful sends replica 3 only its first few messages.
type forgetful struct {
	replica.Host
	sent int
}

func (h *forgetful) Send(m *core.Message) {
	if m.To == 3 {
		h.sent++
	}
	if m.To != 3 || h.sent < 10 {
		h.Host.Send(m)
	}
}

// silent sends no acknowledgements.
type silent struct{ replica.Host }

func (h silent) Send(m *core.Message) {
	if m.Kind != core.KindAppendEntriesResponse {
		h.Host.Send(m)
	}
}

// abstaining answers no request for a vote.
type abstaining struct{ replica.Host }

func (h abstaining) Send(m *core.Message) {
	if m.Kind != core.KindRequestVoteResponse {
		h.Host.Send(m)
	}
}

// tight has an invariant that every run breaks.
type tight struct{ workload }

func (tight) Invariants() []sim.Invariant {
	return []sim.Invariant{{Name: "Few Commands", Check: func(v *sim.View) error {
		for _, r := range v.Replicas {
			if r.Applied > 20 {
				return fmt.Errorf("replica %d has applied %d", r.ID, r.Applied)
			}
		}
		return nil
	}}}
}

// explain runs the first seed that ends with this verdict, and returns the page about it.
func explain(t *testing.T, o *sim.Options, want sim.Verdict) string {
	t.Helper()
	for o.Seed = 1; o.Seed <= 50; o.Seed++ {
		r := sim.Run(o)
		if r.Verdict != want {
			continue
		}
		events, again := report.NewRecorder(r.Failure), *o
		again.Trace, again.KeepHistory = events.Add, true
		r = sim.Run(&again)
		var page bytes.Buffer
		if err := report.Write(&page, &report.Run{
			Result: r, Verdict: r.Verdict.String(), Failure: r.Failure, Recorder: events,
			Commands: []report.Command{{What: "Repeat it", Text: "go test -run 'TestSeeds/seed=1$'"}},
		}); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(t.ArtifactDir(), "report.html"), page.Bytes(), 0o666); err != nil {
			t.Error(err)
		}
		return page.String()
	}
	t.Fatalf("no run ends with %v", want)
	return ""
}

// pages are runs that end in different ways, and what has to be said about each.
var pages = []struct {
	name    string
	options func() *sim.Options
	verdict sim.Verdict
	says    []string
}{
	{"safety", func() *sim.Options {
		return &sim.Options{Workload: func() sim.Workload { return tight{workload{"c"}} }}
	}, sim.Safety,
		[]string{"“Few Commands” is violated", "has applied", "Causes of the violation", "Before the last step, r"}},
	{"linearizability", workload{"c"}.options, sim.Linearizability,
		[]string{"got a wrong answer, one that no single copy of the data could have given", "Each operation appears to take effect atomically", "<em>wrong answer</em>", "<dt>Why</dt>", "<td>{1 c"}},
	{"liveness", muted, sim.Liveness,
		[]string{"The cluster got stuck", "Timeline: what led to the violation", "“Recovery”", "Once the faults have ended, the cluster elects a leader", "r3 knew of 0 of", "The recovery phase begins",
			"leads, and has sent replica 3 neither entries nor heartbeats.", "r3 has acknowledged 0 of them, and ", "has not responded for at least an election timeout"}},
	{"a follower gets only heartbeats", func() *sim.Options {
		s := sim.Plain() // in a random scenario, replica 3 may be no voter
		return &sim.Options{Scenario: &s, Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return starving{next} }}
	}, sim.Liveness, []string{"as leader, sends to replica 3 for the last time: AppendEntries", "Replica 3 answers replica", "in this term: by r", "r3 (a voter) nothing"}},
	{"a follower is forgotten", func() *sim.Options {
		s := sim.Plain()
		return &sim.Options{Scenario: &s, Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return &forgetful{Host: next} }}
	}, sim.Liveness, []string{"neither entries nor heartbeats since", "has not tried again", "r3 (a voter; no response for"}},
	{"no leader stays", func() *sim.Options {
		return &sim.Options{Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return silent{next} }}
	}, sim.Liveness, []string{"leaders were elected, and none stayed for longer than", "steps down in its own term: it has lost contact with a majority", "Elections succeed"}},
	{"members and leaders change", func() *sim.Options {
		s := sim.Plain()
		s.Schedule = []sim.Step{{AtNanos: 500e6, Do: "transfer", Replicas: []string{"leader"}, Target: "r1"}, {AtNanos: 700e6, Do: "transfer", Replicas: []string{"leader"}, Target: "r2"}, {AtNanos: 900e6, Do: "demote", Replicas: []string{"r3"}}}
		return &sim.Options{Scenario: &s}
	}, sim.Passed, []string{"Replica 1 asks replica 2 to take over as leader", "Replica 2 changes the membership with entry", "Voters: r1, r2. Learners (non-voting): r3.", "<td>learner</td>"}},
	{"passed", func() *sim.Options { return &sim.Options{} }, sim.Passed, []string{"Nothing went wrong"}},
}

var scripts = regexp.MustCompile(`(?s)<script.*?</script>`)

// The essential content needs no JavaScript, the same run gives the same bytes, and the page loads no external
// resources.
func TestWithoutScripts(t *testing.T) {
	testsize.Slow(t)
	for _, p := range pages {
		t.Run(p.name, func(t *testing.T) {
			page := explain(t, p.options(), p.verdict)
			text := scripts.ReplaceAllString(page, "")
			for _, want := range append(p.says, "go test -run &#39;TestSeeds/seed=1$&#39;", "<th>r1</th>", "term 1</i>", "The whole run") {
				if !strings.Contains(text, want) {
					t.Errorf("it does not say %q", want)
				}
			}
			for _, outside := range []string{"src=", "@import", "url(", "http"} {
				if strings.Contains(strings.ReplaceAll(text, "http-equiv", ""), outside) {
					t.Errorf("it needs something from elsewhere: %s", outside)
				}
			}
			if explain(t, p.options(), p.verdict) != page {
				t.Error("the same run has another page")
			}
		})
	}
}

// If no leader is elected, the page lists the voters according to each replica.
func TestNobodyGetsAVote(t *testing.T) {
	s := sim.Plain()
	page := explain(t, &sim.Options{Scenario: &s, Host: func(_ core.ReplicaID, next replica.Host) replica.Host { return abstaining{next} }}, sim.Liveness)
	if want := "According to the log of r1 (up to 0@0), r2 (up to 0@0), r3 (up to 0@0): Voters: r1, r2, r3."; !strings.Contains(page, want) {
		t.Errorf("it does not say %q", want)
	}
}

// TestNamesAreNoHTML: whatever clients write, it stays text.
func TestNamesAreNoHTML(t *testing.T) {
	const evil = "</script><script>document.title='broken'</script><img src=x>\xff"
	page := explain(t, workload{evil}.options(), sim.Linearizability)
	if n := strings.Count(page, "</script>"); n != 2 {
		t.Errorf("%d ends of scripts, want that of the data and that of the program", n)
	}
	if strings.Contains(page, "<img") || !strings.Contains(page, "&lt;img") {
		t.Error("a name is taken for HTML, or not there")
	}
}

// TestLongRun: the page of a long run is small enough to be opened and sent, and says what it leaves out.
func TestLongRun(t *testing.T) {
	testsize.Slow(t)
	scenario := scenario.Bench()
	scenario.FaultNanos = testsize.Pick[uint64](30e9, 100e9)
	page := explain(t, &sim.Options{Scenario: &scenario}, sim.Passed)
	if len(page) > 5_000_000 {
		t.Errorf("%d bytes", len(page))
	}
	if !strings.Contains(page, "are not in the list") {
		t.Error("it does not say that events are left out")
	}
	t.Logf("%d bytes", len(page))
}

func TestViolationIsToldOnce(t *testing.T) {
	o := &sim.Options{Workload: func() sim.Workload { return tight{workload{"c"}} }}
	text := scripts.ReplaceAllString(explain(t, o, sim.Safety), "")
	for part, want := range map[string]int{"has applied 2": 1, "Causes of the violation": 1, "<h2>Timeline": 0, "<summary>Timeline": 1} {
		if n := strings.Count(text, part); n != want {
			t.Errorf("the page has %q %d times, want %d", part, n, want)
		}
	}
}
