package simtest

import (
	"context"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// nativeNames are the methods of replica.StateMachine.
var nativeNames = calls.Names{Apply: "Apply", Query: "Query", Snapshot: "Snapshot", Write: "WriteTo", Restore: "Restore"}

// explain returns the full report of a failure. If the state machine alone is to blame, the report begins with that,
// and leaves out the elections and faults. run returns the options of the failing run, with a fresh recording source.
func (s *suite) explain(ctx context.Context, dog *watchdog.Dog, out *hunt.Outcome, run func() *sim.Options,
	shrinks bool) string {
	if out.Verdict == sim.Misuse.String() {
		return failureText(out)
	}
	var small *smallRun
	var cause string
	report := failureText(out)
	if shrinks {
		o := run()
		o.OnCall = announceTo(dog)
		if small, report = s.smaller(ctx, out, o); small != nil {
			cause = diagnose(dog, out, small.again)
		}
	}
	if cause == "" {
		cause = diagnose(dog, out, run())
	}
	if cause == "" {
		return report
	}
	text := cause + "\n"
	if small != nil && small.command != "" {
		text += "repeat a small simulated run that has this failure:\n  " + small.command + "\n"
	}
	text += "repeat the whole seed, which violates " + out.Property() + ":\n  " + out.Repeat() + "\n" + globalsAdvice
	problems := keepDiagnosis(out, text)
	if small != nil {
		problems += keepDiagnosis(small.outcome, text)
	}
	if out.Folder != "" {
		text += "its trace and report are in " + out.Folder + "\n"
	}
	return text + problems
}

// diagnose repeats a failing run of the user's workload to get its log and queries, and looks for a failure of the
// state machine on those alone. It returns the explanation, or "" if it finds none.
func diagnose(dog *watchdog.Dog, out *hunt.Outcome, run *sim.Options) string {
	properties := []string{check.PropertySameState.Name, sim.PropertyLinearizability.Name, sim.PropertyNoPanic.Name,
		sim.PropertyDeterminism.Name, check.PropertyNoHalt.Name}
	if run.Workload == nil || !slices.Contains(properties, out.Property()) {
		return ""
	}
	const queriesMax, callsMax, triesMax = 256, 100_000, 200
	r, log, queries := recordCalls(dog, run)
	if len(log) == 0 || r.Model == nil {
		return ""
	}
	subject := subjectOf(run.Workload)
	if r.Verdict == sim.Linearizability {
		subject.NewModel = func() linearizability.Model { return run.Workload().Model() }
	}
	if d, ok := r.Model.(linearizability.Describer); ok {
		subject.Describe = func(input []byte) string { return strings.TrimSuffix(d.Describe(input, nil), " -> ?") }
	}
	queries = queries[max(0, len(queries)-queriesMax):]
	failed := calls.Search(subject, dog, log, queries, min(1+callsMax/4/len(log), triesMax))
	if failed == nil && r.Verdict != sim.Linearizability {
		failed = calls.Play(subject, dog, calls.Later(log), 1)
	}
	if failed == nil || failed.Failure().Misuse() {
		return ""
	}
	return calls.Explain(calls.Shrink(failed), failed)
}

// recordCalls executes a run, and returns the entries and the queries that its state machines have got.
func recordCalls(dog *watchdog.Dog, run *sim.Options) (r *sim.Result, log []core.Entry, queries [][]byte) {
	announce := announceTo(dog)
	run.OnCall = func(c sim.Call) {
		announce(c)
		if c.Method == "Apply" && (len(log) == 0 || c.Entry.Index > log[len(log)-1].Index) {
			log = append(log, c.Entry)
		} else if c.Method == "Query" {
			queries = append(queries, c.Query)
		}
	}
	r = sim.Run(run)
	dog.Leave()
	return r, log, queries
}

// subjectOf returns the state machine of a workload.
func subjectOf(newWorkload func() sim.Workload) *calls.Subject {
	return &calls.Subject{Names: nativeNames, ByDigest: true, Open: func(string) (calls.Instance, error) {
		w := newWorkload()
		m := w.Machine()
		instance := calls.Instance{Machine: m, State: func() any { return m }}
		if sessions, ok := w.(sim.Sessions); ok {
			instance.Repeated = func() bool { return sessions.Repeated(m) }
		}
		return instance, nil
	}}
}
