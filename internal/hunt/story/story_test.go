package story

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// tellAt returns the story of a correct run, as if the first event that matches had violated a property with that detail.
func tellAt(t *testing.T, o sim.Options, detail string, matches func(*sim.TraceEvent) bool) *Story {
	t.Helper()
	var f *sim.Failure
	o.Trace = func(e *sim.TraceEvent) {
		if f == nil && matches(e) {
			f = &sim.Failure{Detail: detail, Step: e.Step, At: e.At, From: e.At, To: e.At, Replica: e.Replica}
		}
	}
	o.Stop = func() bool { return f != nil }
	sim.Run(&o)
	if f == nil {
		return nil
	}

	r := NewRecorder(f)
	o.Trace = r.Add
	o.Stop = nil
	o.Until = f.Step + 1
	sim.Run(&o)
	return r.Tell()
}

func (s *Story) String() string {
	var b strings.Builder
	for _, e := range s.Events {
		b.WriteString(e.Text + "\n")
	}
	return b.String() + strings.Join(s.State, "\n")
}

// wantInOrder checks that the story has a sentence for each pattern, in their order.
func wantInOrder(t *testing.T, s *Story, patterns ...string) {
	t.Helper()
	if s == nil {
		t.Fatal("there is no story")
	}
	rest := strings.Split(s.String(), "\n")
	for _, pattern := range patterns {
		i := slices.IndexFunc(rest, regexp.MustCompile(pattern).MatchString)
		if i < 0 {
			t.Fatalf("the story does not continue with %s:\n%v", pattern, s)
		}
		rest = rest[i+1:]
	}
}

// quiet returns a scenario without writes of clients.
func quiet(steps ...sim.Step) sim.Options {
	s := sim.Plain()
	s.FaultNanos = 5e9
	s.Traffic.Clients = 1
	s.Traffic.OperationsMax = 1
	s.Traffic.RetriesMax = 0
	s.Spares = 1
	s.Schedule = steps
	return sim.Options{Scenario: &s}
}

func TestEntryIsFollowedBack(t *testing.T) {
	o := quiet(
		sim.Step{AtNanos: 500e6, Do: "cut", Replicas: []string{"leader"}, ForNanos: 1e9},
		sim.Step{AtNanos: 510e6, Do: "add-learner", Replicas: []string{"r4"}},
	)
	truncates := func(e *sim.TraceEvent) bool {
		return e.Kind == sim.TraceSubmit && strings.Contains(e.Detail, "truncate")
	}
	wantInOrder(t, tellAt(t, o, "it removes 2@1", truncates),
		`^r\d is elected leader of term 1 by r\d and r\d`,
		`^Fault: matrix: .* \| `,
		`^r\d receives the operator's request \(add-learner r4\), appends 2@1`,
		`^AppendEntries\(.*entry=2@1\) from r\d to r\d is lost \(partition\)`,
		`has 2@1 on its disk`,
		`steps down to follower in term 1`,
		`^r\d is elected leader of term [2-9] by r\d and r\d, and appends 2@[2-9]`,
		`commits up to 2@[2-9]`,
		`^Fault ends: matrix`,
		`^r\d receives AppendEntries.* removes 2@1, appends 2@[2-9]`,
		`^Before the last step, r\d was .* last entry 2@1`)
}

func TestVoteIsFollowedBack(t *testing.T) {
	o := quiet(sim.Step{AtNanos: 500e6, Do: "crash", Replicas: []string{"leader"}})
	elected := func(e *sim.TraceEvent) bool {
		return e.Kind == sim.TraceRole && core.Role(e.Field("role")) == core.RoleLeader && e.Field("term") > 1
	}
	wantInOrder(t, tellAt(t, o, "it leads without a quorum of votes", elected),
		`becomes candidate in term \d`,
		`receives RequestVote.* votes for r\d`,
		`syncs write \d+ \[term \d, vote r\d.*sends RequestVoteResponse\(.* granted\)`,
		`receives RequestVoteResponse.* is elected leader of term \d by r\d and r\d`)
}

func TestReadIsFollowedBack(t *testing.T) {
	s := sim.Plain()
	s.Traffic.Clients = 1
	s.Traffic.RatePerSecond = 5
	s.Traffic.FollowerReads = 100
	answersRead := func(e *sim.TraceEvent) bool {
		return e.Kind == sim.TraceAnswer && e.Field("index") > 0 && e.Core.SoftState().Role == core.RoleFollower
	}
	wantInOrder(t, tellAt(t, sim.Options{Scenario: &s}, "it answers a stale read", answersRead),
		`receives a read from c0 .*sends ReadIndex\(`,
		`receives ReadIndex\(`,
		`receives AppendEntriesResponse\(.*round=\d+\).* sends ReadIndexResponse`,
		`receives ReadIndexResponse`,
		`answers c0 as of entry`)
}

func TestRestartIsFollowedBack(t *testing.T) {
	o := quiet(
		sim.Step{AtNanos: 500e6, Do: "disk-stall", Replicas: []string{"followers"}, ForNanos: 1e9},
		sim.Step{AtNanos: 510e6, Do: "add-learner", Replicas: []string{"r4"}},
		sim.Step{AtNanos: 600e6, Do: "power-loss", Replicas: []string{"followers"}, ForNanos: 100e6},
	)
	restarts := func(e *sim.TraceEvent) bool { return e.Kind == sim.TraceStart && e.Field("boot") == 2 }
	wantInOrder(t, tellAt(t, o, "it starts wrongly", restarts),
		`^Fault: disk-stall: r\d\.$`,
		`^r\d goes down \(power loss.* before it has synced write \d+ \[.*entry 2@1\]`,
		`^r\d restarts with term 1, vote r\d`)
}

// A run of several hundred thousand events keeps the election with which it began, within the bound on memory.
func TestLongRunKeepsItsLandmarks(t *testing.T) {
	o := quiet()
	o.Scenario.FaultNanos = 8e9
	o.Scenario.Traffic = sim.Plain().Traffic
	o.Scenario.Traffic.RatePerSecond = 400
	f := &sim.Failure{Replica: 0}
	r := NewRecorder(f)
	o.Trace = func(e *sim.TraceEvent) {
		r.Add(e)
		if e.Kind == sim.TraceDeliver && e.Replica == 0 {
			f.Step = e.Step
		}
	}
	sim.Run(&o)

	if r.serial < 4*turnsKept || len(r.turns) > 2*turnsKept+landmarksKept || len(r.sent) > 4*turnsKept {
		t.Errorf("%d events leave %d turns and %d messages", r.serial, len(r.turns), len(r.sent))
	}
	wantInOrder(t, r.Tell(), `^r\d is elected leader of term 1`)
}

// Whichever step of whichever run fails, the story is short and in order, ends with that step, and leaves no fault in
// effect that has ended.
func TestAnyStepHasAStory(t *testing.T) {
	told := 0
	for seed := uint64(1); seed <= testsize.Scale[uint64](8, 30, 300); seed++ {
		from := 100 + seed*37%1500
		var step uint64
		var inEffect []string
		s := tellAt(t, sim.Options{Seed: seed}, "replica 2 has voted in term 2, and entry 3 of its snapshot is not 7@1",
			func(e *sim.TraceEvent) bool {
				if e.Kind == sim.TraceFault && e.Lasts {
					inEffect = append(inEffect, FaultText(e))
				} else if e.Kind == sim.TraceFaultEnd {
					i := slices.Index(inEffect, FaultText(e))
					inEffect = slices.Delete(inEffect, i, i+1)
				}
				step = e.Step
				return e.Step >= from && (e.Kind == sim.TraceSubmit || e.Kind == sim.TraceDeliver)
			})
		if s == nil {
			continue
		}

		told++
		text := s.String()
		ordered := slices.IsSortedFunc(s.Events, func(a, b Event) int { return int(a.At) - int(b.At) })
		if len(s.Events) > eventsMax || !ordered || s.Events[len(s.Events)-1].Step != step || strings.Contains(text, "%!") {
			t.Fatalf("seed %d, step %d:\n%v", seed, step, s)
		}
		if strings.Contains(text, "is lost (partition)") && !strings.Contains(text, "Fault: ") {
			t.Errorf("seed %d: no fault explains the loss:\n%v", seed, s)
		}
		for _, e := range s.Events {
			if strings.Contains(e.Text, "counts its log as synced") && !strings.Contains(e.Text, " syncs ") &&
				!strings.Contains(e.Text, "snapshot") && !strings.Contains(e.Text, "is elected") {
				t.Errorf("seed %d: the effect of a sync is reported with another input: %s", seed, e.Text)
			}
		}
		for _, m := range regexp.MustCompile(`(?m)^Fault: ((?:isolate|split|pause|clog|disk-stall).*)\.$`).FindAllStringSubmatch(text, -1) {
			if !strings.Contains(text, "Fault ends: "+m[1]) && !slices.Contains(inEffect, m[1]) {
				t.Errorf("seed %d: %q has ended:\n%v", seed, m[1], s)
			}
		}
	}
	if told == 0 {
		t.Error("no seed has a story")
	}
}

// A failure that no step has caused has no story, so that the timeline is shown.
func TestNoStoryWithoutAStep(t *testing.T) {
	r := NewRecorder(&sim.Failure{Replica: -1, Step: 1 << 40})
	o := quiet()
	o.Trace = r.Add
	sim.Run(&o)
	if s := r.Tell(); s != nil {
		t.Errorf("got the story:\n%v", s)
	}
}

func TestNames(t *testing.T) {
	got := parseNames(`replica 3: it commits 7@2, but entry 9 of r1 has k1@12 in term 4: {SoftState:{Last:8@1}}`)
	if !slices.Equal(got.indexes, []core.Index{7, 9}) || !slices.Equal(got.terms, []core.Term{4}) ||
		!slices.Equal(got.replicas, []int{2, 0}) || got.vote {
		t.Errorf("got %+v", got)
	}
}

// What a replica does after the violation is no cause of it. Its build is one.
func TestUpgradeAndFailedTask(t *testing.T) {
	r := NewRecorder(&sim.Failure{Step: 9, Replica: 0})
	for _, e := range []sim.TraceEvent{
		{Step: 1, Kind: sim.TraceFault, Words: [4]uint64{uint64(scenario.FaultCrash)}, Detail: "r1 is upgraded"},
		{Step: 9, Kind: sim.TraceFailure, Words: [4]uint64{uint64(sim.Safety)}},
		{Step: 9, Kind: sim.TraceTask, Words: [4]uint64{uint64(replica.TaskRestore), 7}},
		{Step: 9, Kind: sim.TraceTask, Words: [4]uint64{uint64(replica.TaskApply), 8}},
	} {
		r.Add(&e)
	}
	want := "Upgrade: r1 is upgraded.\nr1 gives its state machine the snapshot at 7 to restore.\n"
	if got := r.Tell().String(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
