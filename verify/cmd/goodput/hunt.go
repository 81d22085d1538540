package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

// shortPercentMax is the percentage of the points that may serve too little. A few points have no good answer, for example
// because a single batch takes a tenth of the measured time.
const shortPercentMax = 2

// extraFlawedMax is how many more points may have a flaw than in the previous release, on the same seeds. An absolute limit
// would judge the seeds, because the count varies more between samples than between builds.
const extraFlawedMax = 5

// The percentages of the possible writes, and of the bystanders' calls, that all points together must serve.
const (
	servedPercentMin    = 95
	bystanderPercentMin = 99
)

// comparedRuns is how often both builds run a point that seems to have regressed. Random timing alone, such as a slow sync
// during a transfer, can move a single run by more than the difference that counts.
// If their means still differ, confirmedRuns decide: where a bystander's latency is close to its timeout, its share varies by a
// fifth between runs, so the means of ten often differ by a tenth.
const (
	comparedRuns  = 10
	confirmedRuns = 60
)

const progressInterval = 30 * time.Second

// hunt runs consecutive seeds on the first of its builds, and compares it with the others. The last of those is the
// previous release.
type hunt struct {
	base, seeds    uint64
	jobs           int
	json, noFaults bool
	builds         []build
	out            io.Writer
	logs           io.Writer // of the first build's replicas, or nil

	summary summary
}

// result is the verdict on one point.
type result struct {
	Point       goodput.Point
	Outcome     goodput.Outcome
	Served      float64
	OldServed   []float64
	Flaws       []goodput.Flaw
	Regressions []string

	err error
}

// summary counts points.
type summary struct {
	Points, Overloaded     uint64
	Short, ShortOverloaded uint64
	Flawed, Worse          uint64
	// OldFlawed is Flawed for the previous release. It is nil if there is none, or if Flawed is too low for it to matter.
	OldFlawed *uint64 `json:",omitempty"`
	// Served is the sum of the points' shares. The calls are those of the bystanders that must be served.
	Served                          float64
	BystanderCalls, BystanderServed int
	Passed                          bool
}

func (h *hunt) run(ctx context.Context) error {
	err := h.runPoints(ctx)
	if err != nil {
		return err
	}

	s := &h.summary
	if len(h.builds) > 1 && s.Flawed > extraFlawedMax {
		previous := hunt{base: h.base, seeds: h.seeds, jobs: h.jobs, noFaults: h.noFaults, builds: h.builds[len(h.builds)-1:],
			out: io.Discard}
		if err := previous.runPoints(ctx); err != nil {
			return err
		}
		s.OldFlawed = &previous.summary.Flawed
	}

	s.Passed = s.passes()
	err = h.printSummary()
	if !s.Passed {
		return cmp.Or(err, errFailed)
	}
	return err
}

// runPoints judges and prints each point, and adds it to the summary.
func (h *hunt) runPoints(ctx context.Context) (err error) {
	seeds := h.pickSeeds()
	reported := time.Now()
	options := pool.Options{Workers: h.jobs, Jobs: h.seeds, Tick: func() {
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			fmt.Fprintf(os.Stderr, "%d of %d points of build %q\n", h.summary.Points, h.seeds, h.builds[0].name)
		}
	}}
	pool.Run(ctx, options, func(job uint64) result { return h.judge(ctx, seeds[job]) }, func(_ uint64, r result) bool {
		err = r.err
		if err == nil {
			h.summary.add(&r)
			err = h.print(&r)
		}
		return err == nil
	})
	return cmp.Or(ctx.Err(), err)
}

func (h *hunt) pickSeeds() (seeds []uint64) {
	for seed := h.base; uint64(len(seeds)) < h.seeds; seed++ {
		if p := goodput.Draw(seed); !h.noFaults || !p.HasFault() {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

func (h *hunt) judge(ctx context.Context, seed uint64) (r result) {
	r.Point = goodput.Draw(seed)
	r.Outcome, r.err = h.builds[0].run(ctx, seed, 0, h.logs)
	if r.err != nil {
		return r
	}
	r.Served = r.Point.Served(&r.Outcome)
	r.Flaws = r.Point.Judge(&r.Outcome)
	if !r.Point.CanRegress(&r.Outcome) {
		return r
	}

	for _, old := range h.builds[1:] {
		r.err = h.compare(ctx, old, &r)
		if r.err != nil {
			break
		}
	}
	return r
}

// compare adds the verdict of an old build to r. If the first run is clearly worse, the mean of more runs decides.
func (h *hunt) compare(ctx context.Context, old build, r *result) error {
	p := &r.Point
	earlier, err := old.run(ctx, p.Seed, 0, nil)
	if err != nil {
		return err
	}
	r.OldServed = append(r.OldServed, p.Served(&earlier))
	var c goodput.Comparison
	c.Add(p, &r.Outcome, &earlier)
	if c.Regression() == "" {
		return nil
	}

	for number := 1; number < confirmedRuns; number++ {
		if number == comparedRuns && c.Regression() == "" {
			return nil
		}
		judged, err := h.builds[0].run(ctx, p.Seed, number, nil)
		if err != nil {
			return err
		}
		earlier, err := old.run(ctx, p.Seed, number, nil)
		if err != nil {
			return err
		}
		c.Add(p, &judged, &earlier)
	}
	if how := c.Regression(); how != "" {
		r.Regressions = append(r.Regressions, fmt.Sprintf("worse than %s in %d runs: %s", old.name, confirmedRuns, how))
	}
	return nil
}

func (s *summary) add(r *result) {
	count := func(n *uint64, is bool) {
		if is {
			*n++
		}
	}

	short := len(r.Flaws) > 0 && r.Flaws[0].Kind == goodput.Goodput
	s.Points++
	s.Served += r.Served
	if r.Point.OwesBystander() {
		s.BystanderCalls += r.Outcome.BystanderCalls
		s.BystanderServed += r.Outcome.BystanderServed
	}
	count(&s.Overloaded, r.Point.Overloaded())
	count(&s.Short, short)
	count(&s.ShortOverloaded, short && r.Point.Overloaded())
	count(&s.Flawed, len(r.Flaws) > 0)
	count(&s.Worse, len(r.Regressions) > 0)
}

func (s *summary) passes() bool {
	if s.OldFlawed != nil && s.Flawed > *s.OldFlawed+extraFlawedMax {
		return false
	}
	return s.Worse == 0 && 100*s.Short <= shortPercentMax*s.Points &&
		100*s.Served >= servedPercentMin*float64(s.Points) && 100*s.BystanderServed >= bystanderPercentMin*s.BystanderCalls
}

func (h *hunt) print(r *result) error {
	if h.json {
		return json.NewEncoder(h.out).Encode(r)
	}
	if len(r.Flaws)+len(r.Regressions) == 0 && h.logs == nil {
		return nil
	}

	text := fmt.Sprintf("seed %d: %v\n", r.Point.Seed, r.Point)
	for _, f := range r.Flaws {
		text += fmt.Sprintf("  %s: %s\n", f.Kind, f.Detail)
	}
	for _, how := range r.Regressions {
		text += "  " + how + "\n"
	}
	if h.logs != nil {
		text += fmt.Sprintf("  %+v\n", r.Outcome)
	} else {
		text += fmt.Sprintf("  go run ./verify/cmd/goodput -new %s -replay %d\n", h.builds[0].name, r.Point.Seed)
	}
	_, err := io.WriteString(h.out, text)
	return err
}

func (h *hunt) printSummary() error {
	s := &h.summary
	if h.json {
		return json.NewEncoder(h.out).Encode(s)
	}

	text := fmt.Sprintf("%d of %d points below capacity, and %d of %d above it, serve less than 90 %% of what is "+
		"possible; %d have any flaw, and %d are clearly worse than in an old build\n"+
		"mean goodput is %.1f %%, and bystanders get %d of %d answers\n",
		s.Short-s.ShortOverloaded, s.Points-s.Overloaded, s.ShortOverloaded, s.Overloaded, s.Flawed, s.Worse,
		100*s.Served/float64(s.Points), s.BystanderServed, s.BystanderCalls)
	switch {
	case s.OldFlawed != nil:
		text += fmt.Sprintf("%d points have a flaw in %s, so the limit is %d\n", *s.OldFlawed, h.builds[len(h.builds)-1].name,
			*s.OldFlawed+extraFlawedMax)
	case s.Flawed > extraFlawedMax:
		text += "the number of flawed points is not judged, because there is no old build\n"
	}
	_, err := io.WriteString(h.out, text)
	return err
}
