package campaign

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/campaign/pool"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/cputime"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// ConnectivityOptions selects runs with partial connectivity. The zero values of Size, Case and Graph select all graphs
// and cases.
type ConnectivityOptions struct {
	// Size is 3 or 5: it selects the graphs of that many replicas, and no named case.
	Size int
	// Case selects the case of this name, and nothing else.
	Case string
	// Graph, if not nil, selects one graph of Size replicas by its number.
	Graph *int
	// Seeds is the number of seeds for each graph and case, starting at seed 1; 0 means ConnectivitySeeds. Seed, unless
	// it is 0, is the only seed to run.
	Seeds, Seed uint64
	// Every selects every nth graph only; 0 means 1.
	Every int
	// Jobs is the number of workers; 0 means one per core that Go may use.
	Jobs int
	// Progress, if not nil, is called a few times a second on the goroutine of
	// RunConnectivity.
	Progress func(done, of uint64)
}

// ConnectivitySeeds is the default number of seeds for each graph and case.
const ConnectivitySeeds = 20

// connectivityRunsMax bounds the number of runs, because each one occupies a few words of memory until all are done.
const connectivityRunsMax = 100_000_000

// ConnectivitySummary is the result of RunConnectivity.
type ConnectivitySummary struct {
	Type        string                 `json:"type"`        // "connectivity"
	Rows        []*ConnectivityRow     `json:"rows"`        // one for each named case, and for each size and class of graphs
	Runs        uint64                 `json:"runs"`        // the number of runs in all rows
	Failures    uint64                 `json:"failures"`    // how many of them failed
	Failed      []*ConnectivityFailure `json:"failed"`      // the first few
	Interrupted bool                   `json:"interrupted"` // whether the runs were stopped early
	// UpperTicks is the upper election timeout. AllowedTicks is how long a command may wait.
	UpperTicks   uint64  `json:"upper_ticks"`
	AllowedTicks uint64  `json:"allowed_ticks"`
	RealSeconds  float64 `json:"real_seconds"` // wall-clock time
	CPUSeconds   float64 `json:"cpu_seconds"`  // CPU time
	TraceHash    string  `json:"trace_hash"`   // the hash of all runs' trace hashes
	ExitCode     int     `json:"exit_code"`    // that of the process

	hash uint64
}

// ConnectivityRow summarizes one named case, or the graphs of one size and class. Its median, 99th percentile and
// maximum measure the time to commit the first command after the links were cut, over the runs that committed it.
type ConnectivityRow struct {
	Name     string `json:"name"`     // the name of the case or the class
	Replicas int    `json:"replicas"` // the number of replicas
	Graphs   uint64 `json:"graphs"`   // the number of graphs
	Runs     uint64 `json:"runs"`     // the number of runs
	// Live counts the runs that had to make progress, Committed those in which the first
	// command was committed.
	Live        uint64 `json:"live"`
	Committed   uint64 `json:"committed"`
	Failures    uint64 `json:"failures"`     // the number of runs that failed
	MedianTicks uint64 `json:"median_ticks"` // the median wait until the first command was committed
	P99Ticks    uint64 `json:"p99_ticks"`    // the 99th percentile of that wait
	MaxTicks    uint64 `json:"max_ticks"`    // the longest such wait
	// Slowest is the command that repeats the run of MaxTicks.
	Slowest string `json:"slowest"`
	// WaitTicks is the longest time that a later command waited.
	WaitTicks uint64 `json:"wait_ticks"`
	// Elections counts the elections won after the change, LaterElections those won after
	// the first commit.
	Elections      uint64 `json:"elections"`
	LaterElections uint64 `json:"later_elections"`

	ticks []uint64 // ticks[t] is how many runs took t ticks
}

// ConnectivityFailure is a run that failed.
type ConnectivityFailure struct {
	Verdict string `json:"verdict"` // as in SeedLine
	Detail  string `json:"detail"`  // the evidence for the failure
	Command string `json:"repeat"`  // the command that repeats the run
	code    int
}

// connectivityUnit is one graph or case with all of its seeds.
type connectivityUnit struct {
	row     *ConnectivityRow
	graph   netsim.Matrix
	named   *sim.ConnectivityCase
	command string // without the seed
}

// connectivityDone is the result of a unit.
type connectivityDone struct {
	first            uint64   // seed
	ticks, waits     []uint64 // by seed
	runs, live       uint64
	elections, later uint64
	failures         uint64
	hash             uint64
	failed           []*ConnectivityFailure
	cut              bool // stopped early by the context
}

// Check returns an error if the options are invalid. RunConnectivity also checks that the case and the graph exist.
func (o *ConnectivityOptions) Check() error {
	switch {
	case badJobs(o.Jobs) != nil:
		return badJobs(o.Jobs)
	case o.Every < 0:
		return fmt.Errorf("every %dth graph: must be at least 1", o.Every)
	case o.Seed != 0 && o.Graph == nil && o.Case == "":
		return errors.New("--seed needs --graph or --case")
	}
	return nil
}

// RunConnectivity executes the selected runs. Canceling ctx stops it early and marks the summary as interrupted. It
// returns an error only for invalid options.
func RunConnectivity(ctx context.Context, o ConnectivityOptions) (*ConnectivitySummary, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	if o.Seeds == 0 {
		o.Seeds = ConnectivitySeeds
	}
	const upper = 2 * sim.ConnectivityElectionTicks
	s := &ConnectivitySummary{Type: "connectivity", UpperTicks: upper, AllowedTicks: upper * sim.ConnectivityTimeouts}
	units, err := o.units(s)
	if err != nil {
		return nil, err
	}
	if most := connectivityRunsMax / uint64(len(units)); o.Seeds > most {
		return nil, fmt.Errorf("%d seeds for each of %d graphs and cases: must be at most %d for each", o.Seeds, len(units), most)
	}
	began, cpuBegan := time.Now(), cputime.Process()
	p := pool.Options{Workers: o.Jobs, Jobs: uint64(len(units)), Grace: graceInterrupted}
	done := uint64(0)
	if o.Progress != nil {
		p.Tick = func() { o.Progress(done, p.Jobs) }
	}
	run := func(n uint64) *connectivityDone { return units[n].run(ctx, &o) }
	pool.Run(ctx, p, run, func(n uint64, d *connectivityDone) (more bool) {
		done++
		s.fold(&units[n], d)
		s.Interrupted = s.Interrupted || d.cut
		return true
	})
	s.Interrupted = s.Interrupted || done < p.Jobs
	s.finish()
	s.RealSeconds, s.CPUSeconds = time.Since(began).Seconds(), (cputime.Process() - cpuBegan).Seconds()
	return s, nil
}

// units returns the selected graphs and cases, and adds their rows to s.
func (o *ConnectivityOptions) units(s *ConnectivitySummary) ([]connectivityUnit, error) {
	var units []connectivityUnit
	add := func(row *ConnectivityRow, u connectivityUnit) {
		u.row = row
		row.Graphs++
		units = append(units, u)
	}
	if o.Size == 0 && o.Graph == nil {
		cases := sim.ConnectivityCases()
		for i := range cases {
			c := &cases[i]
			if o.Case != "" && o.Case != c.Name {
				continue
			}
			row := &ConnectivityRow{Name: c.Name, Replicas: len(c.Graph)}
			s.Rows = append(s.Rows, row)
			add(row, connectivityUnit{named: c, graph: c.Graph, command: "--case " + c.Name})
		}
		if o.Case != "" {
			if len(units) == 0 {
				return nil, fmt.Errorf("there is no case %q; the cases are%s", o.Case, connectivityNames())
			}
			return units, nil
		}
	}
	switch {
	case o.Case != "":
		return nil, fmt.Errorf("--case cannot be combined with --size or --graph")
	case o.Size != 0 && o.Size != 3 && o.Size != 5:
		return nil, fmt.Errorf("size %d: must be 3 or 5", o.Size)
	case o.Graph != nil && o.Size == 0:
		return nil, fmt.Errorf("--graph %d needs --size 3 or --size 5", *o.Graph)
	}
	for _, size := range [...]int{3, 5} {
		if o.Size != 0 && o.Size != size {
			continue
		}
		rows := [netsim.GraphClasses]*ConnectivityRow{}
		for class := range rows {
			rows[class] = &ConnectivityRow{Name: netsim.GraphClass(class).String(), Replicas: size}
		}
		graphs := netsim.Digraphs(size)
		if o.Graph != nil && (*o.Graph < 0 || *o.Graph >= len(graphs)) {
			return nil, fmt.Errorf("graph %d: the graphs of %d replicas are numbered from 0 to %d", *o.Graph, size, len(graphs)-1)
		}
		for n, g := range graphs {
			if (o.Graph != nil && *o.Graph != n) || (n%max(o.Every, 1) != 0 && o.Graph == nil) {
				continue
			}
			add(rows[g.Class()], connectivityUnit{graph: g, command: fmt.Sprintf("--size %d --graph %d", size, n)})
		}
		for _, row := range rows {
			if row.Graphs > 0 {
				s.Rows = append(s.Rows, row)
			}
		}
	}
	return units, nil
}

func connectivityNames() (names string) {
	for _, c := range sim.ConnectivityCases() {
		names += " " + c.Name
	}
	return names
}

// Watch executes the single run that the options select. It passes the scenario to begin and every event to trace. It
// returns an error only for invalid options.
func (o *ConnectivityOptions) Watch(begin func(*sim.Scenario), trace func(*sim.TraceEvent)) (*SingleOutcome, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	units, err := o.units(&ConnectivitySummary{})
	switch {
	case err != nil:
		return nil, err
	case len(units) != 1 || o.Seed == 0:
		return nil, errors.New("--trace shows one run: it needs --seed, and --graph or --case")
	}
	u := &units[0]
	c := u.connectivity(o.Seed)
	scenario := c.Scenario()
	begin(&scenario)
	c.Trace = trace
	r := c.Run()
	out := &SingleOutcome{Outcome: OutcomeOf(&r.Result, ""), Result: &r.Result, Watched: true}
	out.Command = u.repeat(o.Seed)
	return out, nil
}

func (u *connectivityUnit) connectivity(seed uint64) sim.Connectivity {
	if u.named != nil {
		return u.named.RunOf(seed)
	}
	return sim.DrawConnectivity(u.graph, seed)
}

// run runs the seeds of a unit until all have finished or ctx is done.
func (u *connectivityUnit) run(ctx context.Context, o *ConnectivityOptions) *connectivityDone {
	d := &connectivityDone{first: 1}
	last := o.Seeds
	if o.Seed != 0 {
		d.first, last = o.Seed, o.Seed
	}
	for seed := d.first; ; seed++ {
		if ctx.Err() != nil {
			d.cut = true
			return d
		}
		c := u.connectivity(seed)
		u.keep(d, seed, c.Run())
		if seed == last { // compared before seed++, which may overflow
			return d
		}
	}
}

func (u *connectivityUnit) keep(d *connectivityDone, seed uint64, r *sim.ConnectivityResult) {
	d.runs++
	d.hash = digest.Word(d.hash, r.TraceHash)
	d.ticks = append(d.ticks, r.FirstTicks)
	d.waits = append(d.waits, r.WaitTicks)
	d.elections += uint64(r.Elections)
	d.later += uint64(r.LaterElections)
	if r.Live {
		d.live++
	}
	if r.Failure != nil {
		d.failures++
		d.failed = append(d.failed, &ConnectivityFailure{
			Verdict: r.Verdict.String(),
			Detail:  r.Failure.Property + ": " + firstLines(r.Failure.Detail, 6),
			Command: u.repeat(seed),
			code:    r.Verdict.ExitCode(),
		})
	}
}

func (u *connectivityUnit) repeat(seed uint64) string {
	return SimrunCommand() + fmt.Sprintf("connectivity %s --seed %d", u.command, seed)
}

func (s *ConnectivitySummary) fold(u *connectivityUnit, d *connectivityDone) {
	row := u.row
	s.Runs += d.runs
	s.Failures += d.failures
	s.hash = digest.Word(s.hash, d.hash)
	s.Failed = append(s.Failed, d.failed[:min(len(d.failed), FailuresMax-min(FailuresMax, len(s.Failed)))]...)
	row.Runs += d.runs
	row.Live += d.live
	row.Failures += d.failures
	row.Elections += d.elections
	row.LaterElections += d.later
	for i, t := range d.ticks {
		row.WaitTicks = max(row.WaitTicks, d.waits[i])
		if t == 0 {
			continue
		}
		row.Committed++
		for uint64(len(row.ticks)) <= t {
			row.ticks = append(row.ticks, 0)
		}
		row.ticks[t]++
		if t > row.MaxTicks {
			row.MaxTicks, row.Slowest = t, u.repeat(d.first+uint64(i))
		}
	}
}

func (s *ConnectivitySummary) finish() {
	for _, row := range s.Rows {
		row.MedianTicks = row.quantile(1, 2)
		row.P99Ticks = row.quantile(99, 100)
	}
	s.TraceHash = hashText(digest.Finish(s.hash))
	switch {
	case len(s.Failed) > 0:
		s.ExitCode = s.Failed[0].code
	case s.Interrupted:
		s.ExitCode = ExitInterrupted
	}
}

// quantile returns the least number of ticks within which num/den of the committed
// runs were done.
func (row *ConnectivityRow) quantile(num, den uint64) uint64 {
	seen := uint64(0)
	for t, n := range row.ticks {
		seen += n
		if n > 0 && seen*den >= row.Committed*num {
			return uint64(t)
		}
	}
	return 0
}

// WriteText writes the summary as text: a table, then the failures.
func (s *ConnectivitySummary) WriteText(w io.Writer, st Style) error {
	var b strings.Builder
	fmt.Fprintf(&b, "ticks until the first command was committed; k is the maximum in upper election timeouts of %d ticks, the limit is %d ticks\n\n", s.UpperTicks, s.AllowedTicks)
	fmt.Fprintf(&b, "%-28s %8s %6s %8s %8s %9s   %6s %6s %6s %6s %6s %9s\n",
		"", "replicas", "graphs", "runs", "live", "committed", "median", "p99", "max", "k", "later", "elections")
	for _, r := range s.Rows {
		fmt.Fprintf(&b, "%-28s %8d %6s %8s %8s %9s   ", r.Name, r.Replicas, humanize.Comma(int64(r.Graphs)), humanize.Comma(int64(r.Runs)), humanize.Comma(int64(r.Live)), humanize.Comma(int64(r.Committed)))
		if r.Committed > 0 {
			fmt.Fprintf(&b, "%6d %6d %6d %6.2f %6d %9s", r.MedianTicks, r.P99Ticks, r.MaxTicks,
				float64(r.MaxTicks)/float64(s.UpperTicks), r.WaitTicks, humanize.Comma(int64(r.LaterElections)))
		} else {
			fmt.Fprintf(&b, "%6s %6s %6s %6s %6s %9s", "-", "-", "-", "-", "-", "-")
		}
		if r.Failures > 0 {
			b.WriteString("  " + st.bad(humanize.Comma(int64(r.Failures))+" failed"))
		}
		b.WriteByte('\n')
	}
	fmt.Fprintf(&b, "\n%s, %.1f s, %.1f s of CPU, trace hash %s: ", counted(s.Runs, "run"), s.RealSeconds, s.CPUSeconds, s.TraceHash)
	switch {
	case s.Failures > 0:
		b.WriteString(st.bad(humanize.Comma(int64(s.Failures)) + " failed"))
	case s.Interrupted:
		b.WriteString(st.warn("interrupted"))
	default:
		b.WriteString(st.good("all passed"))
	}
	b.WriteByte('\n')
	for _, f := range s.Failed {
		fmt.Fprintf(&b, "\n%s\n  %s\n  %s\n", st.bad(f.Verdict), f.Detail, f.Command)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
