package hunt

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// Summary is the result of a hunt. Its size does not depend on the number of seeds.
type Summary struct {
	Base  uint64
	Seeds uint64 // number of finished seeds, consecutive from Base
	// Wanted and For are the number of seeds and the time that were asked for; 0
	// means no limit.
	Wanted uint64
	For    time.Duration
	Jobs   int
	Focus  string
	// Executor is Options.Executor, and Reached counts the seeds for each name in Outcome.Reached.
	Executor string
	Reached  map[string]uint64
	// Shard is the part of the hunt that the summary covers. After a merge, only Shard.Of is set.
	Shard Shard
	// After a merge, these list the shards that were missing, unfinished, or present more than once.
	Missing, Unfinished, Repeated []uint64
	// NotSaved is the error from saving a shard's final checkpoint, or nil.
	NotSaved error
	// The caller of a hunt with an Executor may set these. Doubt says why the hunt proves nothing although no
	// seed has failed, and Notes are further lines of the summary as text.
	Doubt string
	Notes []Section

	Interrupted bool
	// Verdicts counts the seeds by verdict.
	Verdicts map[string]uint64
	// Failures counts the seeds that failed; Failed has their outcomes. The first of them
	// gives the exit code.
	Failures int
	Failed   []*Outcome

	Totals
	Checked
	SimulatedNanos uint64
	Real, CPU      time.Duration

	// MarkHits counts how often each coverage mark was reached, and MarkSeeds in how many seeds.
	MarkHits, MarkSeeds [check.MarkCount]uint64
	scenario            *sim.Scenario // Options.Scenario
	// FaultHits counts how often each kind of fault took effect, and FaultSeeds in how many seeds.
	FaultHits, FaultSeeds [scenario.FaultCount]uint64

	recovery Recovery
	hash     uint64
	earlier  struct{ real, cpu time.Duration } // spent by other processes
	began    time.Time
	cpuBegan time.Duration
}

// Totals are counts over all seeds, for --json and for the summary as text.
type Totals struct {
	Steps      uint64 `json:"steps"`      // the number of events
	Deliveries uint64 `json:"deliveries"` // the number of messages and client packets delivered

	// TinyRuns is the number of runs besides the seeds' own. Steps, deliveries, simulated time, faults, exemptions and
	// coverage marks include them.
	TinyRuns uint64 `json:"tiny_runs,omitempty"`

	Operations   uint64 `json:"operations"`         // all client operations
	Acknowledged uint64 `json:"acknowledged"`       // those that were answered
	UnknownOps   uint64 `json:"unknown_operations"` // those that were never answered

	// Twice counts the seeds that were rerun to check determinism.
	Twice uint64 `json:"seeds_run_twice"`
	// SearchCut counts the seeds in which the exhaustive linearizability search, which small histories get as a second
	// check, gave up.
	SearchCut uint64 `json:"seeds_search_cut"`
}

// add adds the counts of other seeds.
func (t *Totals) add(u *Totals) {
	t.Steps += u.Steps
	t.TinyRuns += u.TinyRuns
	t.Deliveries += u.Deliveries
	t.Operations += u.Operations
	t.Acknowledged += u.Acknowledged
	t.UnknownOps += u.UnknownOps
	t.Twice += u.Twice
	t.SearchCut += u.SearchCut
}

func newSummary(o *Options) *Summary {
	return &Summary{
		Base: o.Base, Wanted: o.Shard.seeds(o.Seeds), For: o.For, Jobs: o.Jobs, Focus: o.Focus, Shard: o.Shard,
		Verdicts: map[string]uint64{}, Executor: o.Executor, Reached: map[string]uint64{}, scenario: o.Scenario,
		began: time.Now(), cpuBegan: cli.CPUTime(),
	}
}

// TraceHash combines the trace hashes of all seeds, in order.
func (s *Summary) TraceHash() uint64 { return digest.Finish(s.hash) }

// foldRun folds the run of the next seed into the hash of a hunt.
func foldRun(hash, seed, traceHash uint64) uint64 {
	return digest.Word(digest.Word(hash, seed), traceHash)
}

func (s *Summary) add(o *Outcome) {
	s.Seeds++
	s.hash = foldRun(s.hash, o.Seed, o.TraceHash)
	s.Verdicts[o.Verdict]++
	if o.Failed() {
		s.Failures++
		s.Failed = append(s.Failed, o)
	}
	if o.Twice {
		s.Twice++
	}
	for _, name := range o.Reached {
		s.Reached[name]++
	}
	s.earlier.cpu += o.CPU
	s.TinyRuns += o.others.runs
	all := runTotals{Tally: o.others.Tally}
	all.add(&o.Tally)
	s.Checked.add(&all.checked)
	s.Checked.add(&o.others.checked)
	s.Steps += all.Steps
	s.Deliveries += all.Deliveries
	s.SimulatedNanos += all.SimulatedNanos
	s.Operations += uint64(all.Operations)
	s.Acknowledged += uint64(all.Acknowledged)
	s.UnknownOps += uint64(all.UnknownOps)
	if o.SearchCut {
		s.SearchCut++
	}
	for i, n := range all.Marks {
		if n > 0 {
			s.MarkHits[i] += uint64(n)
			s.MarkSeeds[i]++
		}
	}
	for i, n := range all.Faults {
		if n > 0 {
			s.FaultHits[i] += n
			s.FaultSeeds[i]++
		}
	}
	if o.recovered() {
		s.recovery.add(Recovery{Max: o.RecoveryTicks, Nearest: o.RecoveryTicks, NearestBound: o.RecoveryBoundTicks, NearestSeed: o.Seed})
	}
}

// measure updates Real and CPU.
func (s *Summary) measure() {
	s.Real = s.earlier.real + time.Since(s.began)
	s.CPU = s.earlier.cpu + cli.CPUTime() - s.cpuBegan
}

func (s *Summary) finish() { s.measure() }

// ExitCode returns the exit code of the first seed that failed; an interrupted
// hunt has its own. It is ExitUsage if a step of the scenario's schedule has run in none of the seeds,
// or if there is a Doubt.
func (s *Summary) ExitCode() int {
	switch {
	case s.Interrupted:
		return ExitInterrupted
	case len(s.Failed) > 0:
		return s.Failed[0].ExitCode
	case s.vacuous() || s.Doubt != "":
		return ExitUsage
	}
	return ExitPassed
}

// misused reports whether the last seed could not be run, so that no other can.
func (s *Summary) misused() bool { return len(s.Failed) > 0 && s.Failed[len(s.Failed)-1].misused() }

// MarksAtZero returns the names of the coverage marks that no seed reached.
func (s *Summary) MarksAtZero() []string {
	names := []string{}
	for i, n := range s.MarkHits {
		if n == 0 {
			names = append(names, check.MarkNames[i])
		}
	}
	return names
}

// The lines of --json. Each is one JSON object; its "type" says which.

// SeedLine is the line for one run.
type SeedLine struct {
	Type string `json:"type"` // "run", or "smaller" for a run that a hunt or a merge has shrunk
	Seed uint64 `json:"seed"` // the run's seed
	// Verdict is passed, safety, linearizability, liveness, panic, unknown, misuse or nondeterminism.
	Verdict   string `json:"verdict"`
	TraceHash string `json:"trace_hash"` // the hash of the run's events
	Steps     uint64 `json:"steps"`      // the number of events

	Property  string `json:"property,omitempty"`   // the violated property
	Detail    string `json:"detail,omitempty"`     // the evidence for the violation
	AtStep    uint64 `json:"at_step,omitempty"`    // the event of the violation
	AtTick    uint64 `json:"at_tick,omitempty"`    // its tick, on the replica's clock
	AtReplica int    `json:"at_replica,omitempty"` // its replica; 1 is the first
	Folder    string `json:"folder,omitempty"`     // the directory of a failing seed
	// NotWritten lists the files that are missing from the directory, each with the reason.
	NotWritten []string `json:"not_written,omitempty"`
	Repeat     string   `json:"repeat,omitempty"` // the command that replays the run

	Deliveries       uint64  `json:"deliveries"`        // the number of messages and client packets delivered
	SimulatedSeconds float64 `json:"simulated_seconds"` // the length of the run in virtual time
	ExitCode         int     `json:"exit_code"`         // that of a process that runs only this seed

	// ExpectedTraceHash is the recorded trace hash, set only for a replay.
	ExpectedTraceHash string `json:"expected_trace_hash,omitempty"`
	// Drift describes the first decision that departs from a replay's tape or from the scenario's decisions.
	Drift string `json:"drift,omitempty"`
	// Unasked is the number of the scenario's decisions that the run never reached.
	Unasked int `json:"unasked,omitempty"`
	// Interrupted is set only for a shrunk run, if shrinking stopped early.
	Interrupted bool `json:"interrupted,omitempty"`
}

// HuntLine has the fields that the last line of every hunt has, or of a merge of its shards. For a shard, Seeds and
// all counts cover only that shard.
type HuntLine struct {
	Type     string `json:"type"`     // "summary"
	Base     uint64 `json:"base"`     // the first seed
	Seeds    uint64 `json:"seeds"`    // the number of finished seeds
	Failures int    `json:"failures"` // the number of failed seeds
	// Failed has the failures grouped by verdict and property, with the largest group first.
	Failed           []FailureGroup `json:"failed"`
	SimulatedSeconds float64        `json:"simulated_seconds"` // the virtual time of all runs
	RealSeconds      float64        `json:"real_seconds"`      // wall-clock time; after a merge, the sum over all processes
	CPUSeconds       float64        `json:"cpu_seconds"`       // CPU time; after a merge, the sum over all processes
	TraceHash        string         `json:"trace_hash"`        // the hash of all seeds' trace hashes

	Verdicts map[string]uint64 `json:"verdicts"` // the number of seeds with each verdict
	// Interrupted reports whether a signal stopped the hunt. After a merge, it means that seeds remain to be run.
	Interrupted bool   `json:"interrupted"`
	ExitCode    int    `json:"exit_code"`       // that of the process
	Jobs        int    `json:"jobs"`            // the number of workers
	Focus       string `json:"focus,omitempty"` // the features that were given with --focus
	Totals

	// Shard is the shard's number, and Shards the number of shards. A hunt without shards has neither, and a merge has
	// only Shards.
	Shard  uint64 `json:"shard,omitempty"`
	Shards uint64 `json:"shards,omitempty"`
	// After a merge, Missing, Unfinished and Repeated list the shards that were absent, that have seeds left to run,
	// and that were present more than once.
	Missing    []uint64 `json:"missing_shards,omitempty"`
	Unfinished []uint64 `json:"unfinished_shards,omitempty"`
	Repeated   []uint64 `json:"repeated_shards,omitempty"`
}

// SummaryLine is the last line of a hunt without an Executor.
type SummaryLine struct {
	HuntLine
	Checked

	Marks       map[string]uint64 `json:"marks"`         // how often each coverage mark was reached
	MarkSeeds   map[string]uint64 `json:"mark_seeds"`    // in how many seeds each was reached
	MarksAtZero []string          `json:"marks_at_zero"` // the marks that were never reached

	Faults map[string]uint64 `json:"faults"` // how often each fault had an effect

	Recovery Recovery `json:"recovery_ticks"` // the recovery times after healing
}

// Recovery summarizes how many ticks clusters took to recover after fault injection stopped.
type Recovery struct {
	Max          uint64 `json:"max"`           // the longest
	Nearest      uint64 `json:"nearest"`       // the time of the run that came closest to its deadline
	NearestBound uint64 `json:"nearest_bound"` // the time that this run was allowed
	NearestSeed  uint64 `json:"nearest_seed"`  // the seed of this run
}

// add adds the times of other runs. If two runs came equally close to their deadlines, the lower seed is kept.
func (r *Recovery) add(other Recovery) {
	r.Max = max(r.Max, other.Max)
	if other.NearestBound == 0 {
		return
	}

	// Compare the shares Nearest/NearestBound without fractions.
	theirs, ours := other.Nearest*r.NearestBound, r.Nearest*other.NearestBound
	if r.NearestBound == 0 || theirs > ours || (theirs == ours && other.NearestSeed < r.NearestSeed) {
		r.Nearest = other.Nearest
		r.NearestBound = other.NearestBound
		r.NearestSeed = other.NearestSeed
	}
}

// Line returns the outcome as a line of --json.
func (o *Outcome) Line() SeedLine {
	l := SeedLine{
		Type: "run", Seed: o.Seed, Verdict: o.Verdict, TraceHash: hashText(o.TraceHash), Steps: o.Steps,
		Folder: o.Folder, NotWritten: o.NotWritten, Deliveries: o.Deliveries,
		SimulatedSeconds: seconds(o.SimulatedNanos), ExitCode: o.ExitCode, Drift: o.Drift, Unasked: o.Unasked,
	}
	if f := o.Failure; f != nil {
		l.Property, l.Detail = f.Property, f.Detail
		l.AtStep, l.AtTick, l.AtReplica = f.Step, f.Tick, f.Replica+1
		l.Repeat = o.Repeat()
	}
	return l
}

// HuntLine returns the part of the summary that every simulator has, for --json.
func (s *Summary) HuntLine() HuntLine {
	return HuntLine{
		Type: "summary", Base: s.Base, Seeds: s.Seeds, Failures: s.Failures, Failed: Groups(s.Failed),
		SimulatedSeconds: seconds(s.SimulatedNanos), RealSeconds: s.Real.Seconds(), CPUSeconds: s.CPU.Seconds(),
		TraceHash: hashText(s.TraceHash()),
		Verdicts:  s.Verdicts, Interrupted: s.Interrupted, ExitCode: s.ExitCode(), Jobs: s.Jobs, Focus: s.Focus, Totals: s.Totals,
		Shard: s.Shard.Number, Shards: s.Shard.Of, Missing: s.Missing, Unfinished: s.Unfinished, Repeated: s.Repeated,
	}
}

// Line returns the summary as a line of --json.
func (s *Summary) Line() SummaryLine {
	l := SummaryLine{
		HuntLine: s.HuntLine(), Checked: s.Checked, Recovery: s.recovery,
		Marks: map[string]uint64{}, MarkSeeds: map[string]uint64{}, MarksAtZero: s.MarksAtZero(), Faults: map[string]uint64{},
	}
	for i := range s.MarkHits {
		l.Marks[check.MarkNames[i]] = s.MarkHits[i]
		l.MarkSeeds[check.MarkNames[i]] = s.MarkSeeds[i]
	}
	for i := range s.FaultHits {
		l.Faults[scenario.FaultNames[i]] = s.FaultHits[i]
	}
	return l
}

// WriteLine writes one line of --json.
func WriteLine(w io.Writer, line any) error {
	return json.NewEncoder(w).Encode(line)
}

func seconds(nanos uint64) float64 { return time.Duration(nanos).Seconds() }

func hashText(h uint64) string { return fmt.Sprintf("%016x", h) }

func seedText(seed uint64) string { return fmt.Sprint(seed) }

// verdictsInOrder returns passed first, then the other verdicts by name.
func (s *Summary) verdictsInOrder() []string {
	passed := sim.Passed.String()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Verdicts)), func(v string) bool { return v == passed })
	return append([]string{passed}, names...)
}
