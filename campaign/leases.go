package campaign

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/seaworthy-raft/seaworthy/campaign/pool"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// Leases is an experiment that measures at what clock drift lease reads fail. In each run the preferred leader has an
// accurate clock, and the clocks of the other replicas run faster by a given drift. The leader is isolated repeatedly,
// with clients on both sides of the partition. Reads use leases with a stated drift bound and, for comparison,
// ReadIndex.
type Leases struct {
	// BoundPPM is the stated bound: the drift that lease reads allow for, in parts per million.
	BoundPPM uint32
	// Drifts lists how much faster the other replicas' clocks run, in parts per million.
	Drifts []uint64
	// Seeds is the number of runs for each drift and each kind of read.
	Seeds int
	// Jobs is the number of workers; 0 means one per core that Go may use.
	Jobs int
	// Progress, if not nil, is called after each line of the table.
	Progress func(done, of int)

	// simulate replaces sim.Run in the tests of this package.
	simulate func(*sim.Options) *sim.Result
}

// DefaultLeases returns the experiment that simrun leases runs by default. docs/internals/design.md discusses its result.
func DefaultLeases() Leases {
	return Leases{
		BoundPPM: 100_000,
		Drifts: []uint64{0, 50_000, 90_000, 100_000, 110_000, 120_000, 130_000, 150_000, 175_000, 200_000, 250_000,
			300_000, 400_000, 500_000, 750_000, 1_000_000, 2_000_000},
		Seeds: 200,
	}
}

// leaseSeedsMax bounds the number of results that are kept for one drift.
const leaseSeedsMax = 100_000

// Check returns an error if the options are invalid.
func (x *Leases) Check() error {
	switch {
	case x.Seeds < 1:
		return fmt.Errorf("%d seeds: must be at least 1 for each drift", x.Seeds)
	case x.Seeds > leaseSeedsMax:
		return fmt.Errorf("%d seeds: must be at most %d for each drift", x.Seeds, leaseSeedsMax)
	}
	return badJobs(x.Jobs)
}

// LeaseSummary is the result of the experiment, and the last line of --json.
type LeaseSummary struct {
	Type     string `json:"type"`      // "summary"
	BoundPPM uint32 `json:"bound_ppm"` // the stated bound on clock drift
	// Lines has one line for each drift that is finished.
	Lines []LeaseLine `json:"-"`
	// Drifts is the number of Lines, and Wanted the number of drifts requested.
	Drifts int `json:"drifts"`
	Wanted int `json:"wanted"`
	// Wrong counts the lines with an error (see LeaseLine.Wrong).
	Wrong       int  `json:"wrong"`
	Interrupted bool `json:"interrupted"` // whether the experiment was stopped early
	// Verdict and Detail describe a run that failed for a reason other than leases, such as
	// one that did not recover; no further drift was run after it.
	Verdict  string `json:"verdict,omitempty"`
	Detail   string `json:"detail,omitempty"`
	ExitCode int    `json:"exit_code"` // that of the process
}

// LeaseLine is the result for one drift.
type LeaseLine struct {
	Type     string `json:"type"`      // "drift"
	DriftPPM uint64 `json:"drift_ppm"` // the drift of the clocks in these runs
	// Within reports whether the drift is within the stated bound.
	Within bool `json:"within"`
	Runs   int  `json:"runs"` // of each kind
	// LeaseReads counts the reads that were served under a lease.
	LeaseReads uint64 `json:"lease_reads"`
	// Broken counts the runs in which a read was served under a lease that no longer held, because another replica had
	// become leader. Stale counts the runs in which a client observed this as a non-linearizable read.
	Broken int `json:"broken"`
	Stale  int `json:"stale"`
	// ReadIndex counts the failed runs among those that used ReadIndex instead of leases.
	ReadIndex int `json:"read_index"`
	// FirstSeed is the first seed that Broken counts; 0 if there is none.
	FirstSeed uint64 `json:"first_seed,omitempty"`
}

// Wrong reports whether the line shows a bug: a lease failed within the stated bound, or a run with ReadIndex failed.
func (l *LeaseLine) Wrong() bool { return l.ReadIndex > 0 || (l.Within && l.Broken+l.Stale > 0) }

// LeaseScenario returns the scenario for one drift. Its reads use leases if lease is true, and ReadIndex otherwise.
func LeaseScenario(boundPPM uint32, driftPPM uint64, lease bool) *sim.Scenario {
	s := sim.Bench()
	s.Name = "leases"
	s.ElectionTicks, s.HeartbeatTicks = 30, 5
	s.Limits.TrailingBytes = 0
	l := &s.Links
	l.BaseNanosMin, l.BaseNanosMax, l.JitterNanos = 200e3, 400e3, 0
	l.Loss, l.Duplicate, l.Reorder, l.Straggle, l.Corrupt, l.ClientCut, l.ClientDelay = 0, 0, 0, 0, 0, 0, 0
	s.Disk = sim.DiskScenario{}
	s.SaveNanos, s.DriftPPM = 0, 0
	s.Rates = []uint64{1e6, 1e6 + driftPPM, 1e6 + driftPPM}
	s.Priorities = []uint8{1, 0, 0}
	t := &s.Traffic
	t.Clients, t.RatePerSecond, t.TimeoutNanos, t.RetriesMax = 12, 400, 200e6, 2
	t.FollowerReads, t.Keys, t.ValueBytes, t.Sessions, t.ReadsInLog = 0, 1, 16, 0, 0
	t.Operations = make([]uint32, len(s.Traffic.Operations))
	t.Operations[0], t.Operations[1] = 1, 2 // writes and reads of one key
	if lease {
		t.LeaseReads = 100
		s.LeaseDriftPPM = boundPPM
	}
	s.Faults = sim.FaultSet(0).With(sim.FaultIsolate)
	s.FaultNanos = 20e9
	s.Nemesis = sim.NemesisScenario{EveryNanos: 4e9, DurationNanos: 2e9}
	return &s
}

// Run runs the experiment. Canceling ctx stops it, keeps the complete lines, and marks the summary as interrupted. It
// returns an error only for invalid options.
func (x *Leases) Run(ctx context.Context) (*LeaseSummary, error) {
	if err := x.Check(); err != nil {
		return nil, err
	}
	s := &LeaseSummary{Type: "summary", BoundPPM: x.BoundPPM, Wanted: len(x.Drifts)}
	for _, drift := range x.Drifts {
		line, ok := x.line(ctx, s, drift)
		if !ok {
			break
		}
		s.Lines = append(s.Lines, line)
		s.Drifts++
		if line.Wrong() {
			s.Wrong++
		}
		if x.Progress != nil {
			x.Progress(s.Drifts, s.Wanted)
		}
	}
	switch {
	case s.Wrong > 0: // takes precedence over whatever ended the experiment early
		s.ExitCode = sim.Safety.ExitCode()
	case s.Interrupted:
		s.ExitCode = ExitInterrupted
	}
	return s, nil
}

// line executes the runs for one drift. If ok is false, s holds the reason.
func (x *Leases) line(ctx context.Context, s *LeaseSummary, drift uint64) (line LeaseLine, ok bool) {
	line = LeaseLine{Type: "drift", DriftPPM: drift, Within: drift <= uint64(x.BoundPPM), Runs: x.Seeds}
	for _, kind := range [...]struct {
		lease, clients bool
		count          *int
	}{{true, false, &line.Broken}, {true, true, &line.Stale}, {false, false, &line.ReadIndex}} {
		results, ok := x.runs(ctx, sim.Options{
			Scenario: LeaseScenario(x.BoundPPM, drift, kind.lease), ClientsOnly: kind.clients,
		})
		if !ok {
			s.Interrupted = true
			return line, false
		}
		for i, r := range results {
			line.LeaseReads += uint64(r.Marks[check.MarkLeaseRead])
			switch r.Verdict {
			case sim.Passed:
			case sim.Safety, sim.Linearizability:
				*kind.count++
				if kind.count == &line.Broken && line.FirstSeed == 0 {
					line.FirstSeed = uint64(i) + 1
				}
			default:
				s.Verdict, s.ExitCode = r.Verdict.String(), r.Verdict.ExitCode()
				s.Detail = fmt.Sprintf("drift of %d ppm, seed %d: %s: %s", drift, i+1, r.Failure.Property, r.Failure.Detail)
				return line, false
			}
		}
	}
	return line, true
}

// runs returns the results of seeds 1 to x.Seeds, in order. ok is false if ctx was done before all had run.
func (x *Leases) runs(ctx context.Context, o sim.Options) (results []*sim.Result, ok bool) {
	simulate := x.simulate
	if simulate == nil {
		simulate = sim.Run
	}
	p := pool.Options{Workers: x.Jobs, Jobs: uint64(x.Seeds), Grace: graceInterrupted}
	pool.Run(ctx, p, func(n uint64) *sim.Result {
		one := o
		one.Seed = n + 1
		r := simulate(&one)
		r.History, r.Tape = nil, nil
		return r
	}, func(_ uint64, r *sim.Result) (more bool) {
		results = append(results, r)
		return true
	})
	return results, len(results) == x.Seeds
}

// WriteText writes the table, and the failure that ended the experiment early, if any.
func (s *LeaseSummary) WriteText(w io.Writer, st Style) error {
	err := WriteLeases(w, s.BoundPPM, s.Lines)
	if err == nil && s.Verdict != "" {
		_, err = fmt.Fprintf(w, "\n%s  %s\n", st.bad(s.Verdict), strings.ReplaceAll(firstLines(s.Detail, 6), "\n", "\n  "))
	}
	return err
}

// WriteLeases writes the table as Markdown.
func WriteLeases(w io.Writer, boundPPM uint32, lines []LeaseLine) error {
	if _, err := fmt.Fprintf(w, "| clocks faster by | stated bound of %s | lease reads | runs | runs with an invalid lease | runs with a stale read | failed runs with ReadIndex |\n|---|---|---|---|---|---|---|\n",
		percent(uint64(boundPPM))); err != nil {
		return err
	}
	for i := range lines {
		l := &lines[i]
		holds := "holds"
		if !l.Within {
			holds = "does not hold"
		}
		if _, err := fmt.Fprintf(w, "| %s | %s | %d | %d | %d | %d | %d |\n",
			percent(l.DriftPPM), holds, l.LeaseReads, l.Runs, l.Broken, l.Stale, l.ReadIndex); err != nil {
			return err
		}
	}
	return nil
}

// percent formats millionths as a percentage.
func percent(ppm uint64) string {
	if ppm%10_000 == 0 {
		return fmt.Sprintf("%d %%", ppm/10_000)
	}
	return fmt.Sprintf("%d.%d %%", ppm/10_000, ppm%10_000/1_000)
}
