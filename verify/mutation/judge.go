package mutation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
)

// Judgement is the result of testing one mutant.
type Judgement struct {
	Place
	By By `json:"by"`
	// Check is the property that was violated, or the package whose tests failed. For changed lines, it also names the
	// test or the seed.
	Check string `json:"check,omitempty"`
	// Reached reports whether the hunt without a mutant executed the place.
	Reached    bool    `json:"reached"`
	Seeds      uint64  `json:"seeds"`
	CPUSeconds float64 `json:"cpu_seconds"`
	// Differed counts the seeds that passed with another trace than without the mutant. Only [Source.NewChangeJudge] counts them.
	Differed uint64 `json:"differed,omitempty"`
	// Tests counts the tests that were chosen for the mutant, and TestSeconds is their CPU time.
	Tests       int     `json:"tests,omitempty"`
	TestSeconds float64 `json:"test_seconds,omitempty"`
	// Code identifies the source on which a judge of changes has run.
	Code string `json:"code,omitempty"`
}

// By names what detected a mutant.
type By string

// A mutant counts for whichever detects it first. ByNobody marks a survivor.
const (
	ByHunt   By = "hunt"
	ByTests  By = "tests"
	ByNobody By = "nobody"
)

// Judge tests mutants against a hunt and the unit tests.
type Judge struct {
	s         *Source
	baselines baselines

	// Only the result of NewJudge has these.
	simrun  string // with mutants
	without string // without
	seen    Seen

	// Only the result of NewChangeJudge has these.
	code  string
	seeds uint64

	// CPU is how long each mutant is hunted.
	CPU time.Duration
}

// NewJudge builds the simulator, and runs that many seeds without a mutant to find out which places a hunt reaches. The
// judge scores the hunt, so it runs the tests only for the mutants that the hunt misses.
func (s *Source) NewJudge(ctx context.Context, seeds uint64) (*Judge, error) {
	j := &Judge{s: s, baselines: baselines{s: s, dir: s.dir, log: os.Stderr}}
	var err error
	j.simrun, err = s.Build(ctx, "./cmd/simrun")
	if err != nil {
		return nil, err
	}
	plain := filepath.Join(s.dir, "plain")
	if err := os.Mkdir(plain, 0o700); err != nil {
		return nil, err
	}
	j.without, err = bugbank.BuildUnmutated(ctx, s.root, plain)
	if err != nil {
		return nil, err
	}
	j.seen, err = s.Hunt(ctx, j.simrun, 1, seeds)
	return j, err
}

// NewChangeJudge returns a judge that looks for survivors as cheaply as it can. It runs only the tests and the seeds that
// reach a mutant's place, among that many seeds of the core and a fifth as many of the server. What each of them reaches
// is saved below dir, and reused while the code is the same. The judge reports its preparations to log.
func (s *Source) NewChangeJudge(seeds uint64, dir string, log io.Writer) (*Judge, error) {
	code, err := s.digest()
	if err != nil {
		return nil, err
	}
	dir = filepath.Join(dir, "reach-"+code)
	return &Judge{s: s, baselines: baselines{s: s, dir: dir, log: log}, code: code, seeds: seeds}, os.MkdirAll(dir, 0o755)
}

// Sample returns the n mutants that follow the first skip in a pseudorandom order. The order is stable for as long as
// the mutants' functions do not change.
func (s *Source) Sample(skip, n int) []*Place {
	type drawn struct {
		*Place
		rank [sha256.Size]byte
	}
	var all []drawn
	for i := range s.Places {
		p := &s.Places[i]
		all = append(all, drawn{p, sha256.Sum256([]byte(p.ID))})
	}
	slices.SortFunc(all, func(a, b drawn) int { return slices.Compare(a.rank[:], b.rank[:]) })
	var some []*Place
	for _, d := range all[min(skip, len(all)):min(skip+n, len(all))] {
		some = append(some, d.Place)
	}
	return some
}

// Holds reports whether a saved result needs no repetition. For a change, that requires the same source and the same tests,
// because a test that has detected the mutant may have gone.
func (j *Judge) Holds(v *Judgement) bool { return v != nil && v.Code == j.code }

// Judge tests a mutant until something detects it. A non-nil earlier is a previous result. The result of NewJudge then does
// not repeat the hunt, and that of NewChangeJudge returns earlier itself if it still holds. Judge is safe for concurrent use.
func (j *Judge) Judge(ctx context.Context, p *Place, earlier *Judgement) (*Judgement, error) {
	v := &Judgement{Place: *p, By: ByNobody, Code: j.code}
	if j.code != "" {
		if j.Holds(earlier) {
			return earlier, nil
		}
		return v, j.judgeChange(ctx, v)
	}

	v.Reached = j.seen.reached(p)
	if earlier != nil {
		v.Reached, v.Seeds, v.CPUSeconds = earlier.Reached, earlier.Seeds, earlier.CPUSeconds
	} else if v.Reached {
		if err := j.hunt(ctx, v); err != nil || v.By == ByHunt {
			return v, err
		}
	}
	return v, j.runTests(ctx, v, 0, math.MaxInt64)
}

// quickTests is the real time for the tests of each package that precede the seeds.
const quickTests = 2 * time.Second

// serverSeedsRatio is how many seeds of the core are searched for each of the server, which costs ten times as much.
const serverSeedsRatio = 5

// judgeChange tries the quickest tests, the seeds, and then the other tests.
func (j *Judge) judgeChange(ctx context.Context, v *Judgement) error {
	b := &j.baselines
	err := j.runTests(ctx, v, 0, quickTests)
	if err == nil && v.By == ByNobody && !strings.HasPrefix(v.File, "server/") {
		err = j.runSeeds(ctx, v, "seed", j.seeds, func() (simulator, error) {
			return b.core.get(func() (simulator, error) { return j.s.buildCoreSimulator(ctx) })
		})
	}
	if err == nil && v.By == ByNobody && !v.Reached {
		err = j.runSeeds(ctx, v, "server seed", j.seeds/serverSeedsRatio, func() (simulator, error) {
			return b.server.get(func() (simulator, error) { return j.s.buildServerSimulator(ctx) })
		})
	}
	if err == nil && v.By == ByNobody {
		err = j.runTests(ctx, v, quickTests, math.MaxInt64)
	}
	return err
}

// runTests runs tests that reach a mutant, until one fails. If each package ran those one after another, quickest first,
// the chosen ones would end after from, and by until.
func (j *Judge) runTests(ctx context.Context, v *Judgement, from, until time.Duration) error {
	for _, p := range j.s.testers(path.Dir(v.File)) {
		suite, err := j.baselines.suite(ctx, p)
		if err != nil {
			return err
		}

		var chosen []*baseline
		var end time.Duration
		for _, test := range suite.tests {
			if !test.reaches(&v.Place) {
				continue
			}
			end += test.Elapsed
			if from < end && end <= until {
				chosen = append(chosen, test)
			}
		}
		if len(chosen) == 0 {
			continue
		}

		o, err := suite.detect(ctx, &v.Place, chosen)
		if err != nil {
			return err
		}
		v.Tests += len(chosen)
		v.TestSeconds += o.CPU.Seconds()
		if o.Failure != "" {
			v.By = ByTests
			v.Check = p.ImportPath
			if j.code != "" {
				v.Check = p.dir + ": " + o.Failure
			}
			return nil
		}
	}
	return nil
}

// testers returns the packages that have unit tests for the one in dir: itself, the nearest one above it, and its suites.
func (s *Source) testers(dir string) (all []*goPackage) {
	add := func(matches func(*goPackage) bool) {
		for i := range s.packages {
			if p := &s.packages[i]; matches(p) && len(p.TestGoFiles)+len(p.XTestGoFiles) > 0 {
				all = append(all, p)
			}
		}
	}

	add(func(p *goPackage) bool { return p.of == "" && p.dir == dir })
	own := len(all)
	for above := path.Dir(dir); above != "." && len(all) == own; above = path.Dir(above) {
		add(func(p *goPackage) bool { return p.of == "" && p.dir == above })
	}
	add(func(p *goPackage) bool { return p.of == dir })
	return all
}

// runSeeds runs those of the first seeds of a simulator that reach a mutant, until one fails or j.CPU is used up.
func (j *Judge) runSeeds(ctx context.Context, v *Judgement, name string, seeds uint64, build func() (simulator, error)) error {
	for seed := uint64(1); seed <= seeds && v.CPUSeconds < j.CPU.Seconds(); seed++ {
		simulate, err := build()
		if err != nil {
			return err
		}
		clean, err := j.baselines.of(ctx, name, fmt.Sprint(seed), simulate(seed))
		if err != nil {
			return err
		}
		if !clean.reaches(&v.Place) {
			continue
		}

		o, err := simulate(seed).runMutant(ctx, &v.Place, clean.Elapsed)
		if err == nil && o.Failure != "" { // a seed repeats exactly, unless the machine has failed it
			o, err = simulate(seed).runMutant(ctx, &v.Place, clean.Elapsed)
		}
		if err != nil {
			return err
		}
		v.Reached = true
		v.Seeds++
		v.CPUSeconds += o.CPU.Seconds()
		if o.Failure != "" {
			v.By = ByHunt
			v.Check = fmt.Sprintf("%s %d: %s", name, seed, o.Failure)
			return nil
		}
		if o.Hash != clean.Hash {
			v.Differed++
		}
	}
	return nil
}

func (j *Judge) hunt(ctx context.Context, v *Judgement) error {
	dir := filepath.Join(j.s.dir, fmt.Sprint("mutant-", v.number))
	defer os.RemoveAll(dir)
	bug := bugbank.Bug{ID: v.ID, Seeds: 1 << 20}
	d, err := bug.Hunt(ctx, j.simrun, j.without, bugbank.HuntOptions{
		Base: 1, Jobs: 1, Dir: dir, CPU: j.CPU, Limit: 2*j.CPU + time.Minute, Env: []string{fmt.Sprintf("%s=%d", mutant.Active, v.number)},
	})
	var notStarted *fs.PathError
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &notStarted):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		v.By, v.Check = ByHunt, noEnd
	case err != nil: // the program has crashed
		v.By, v.Check = ByHunt, "crash"
	default:
		v.Seeds, v.CPUSeconds = d.Seeds, d.CPUSeconds
		if d.Found {
			v.By, v.Check = ByHunt, d.Check.String()
		}
	}
	return nil
}

// String names the place and the change.
func (p *Place) String() string {
	return fmt.Sprintf("%s:%d: %s: %s", p.File, p.Line, p.Change, p.Text)
}

// Report writes the share of detected mutants by package, and lists the survivors by file. Survivors that reasons
// covers are equivalent mutants, and are excluded.
func Report(w io.Writer, all []*Judgement, reasons []Reason) {
	same := len(all)
	all = slices.DeleteFunc(slices.Clone(all), func(v *Judgement) bool {
		return v.By == ByNobody && slices.ContainsFunc(reasons, func(r Reason) bool { return r.Excuses(&v.Place) })
	})
	same -= len(all)
	slices.SortFunc(all, func(a, b *Judgement) int {
		return cmp.Or(strings.Compare(path.Dir(a.File), path.Dir(b.File)), strings.Compare(a.File, b.File), a.Line-b.Line)
	})
	type count struct {
		pkg                 string
		all, hunted, tested int
	}
	var counts []*count
	total := &count{pkg: "all"}
	for _, v := range all {
		pkg := path.Dir(v.File)
		if len(counts) == 0 || counts[len(counts)-1].pkg != pkg {
			counts = append(counts, &count{pkg: pkg})
		}
		for _, c := range []*count{counts[len(counts)-1], total} {
			c.all++
			switch v.By {
			case ByHunt:
				c.hunted++
			case ByTests:
				c.tested++
			}
		}
		if v.By == ByNobody {
			fmt.Fprintf(w, "%s (%s)\n", &v.Place, v.attempts())
		}
	}
	if total.all > 0 {
		counts = append(counts, total)
	}
	for _, c := range counts {
		fmt.Fprintf(w, "%-18s %4d mutants; found by the hunt %5.1f %%, with the tests %5.1f %%\n",
			c.pkg, c.all, 100*float64(c.hunted)/float64(c.all), 100*float64(c.hunted+c.tested)/float64(c.all))
	}
	fmt.Fprintf(w, "%d others are equivalent mutants, which change nothing observable\n", same)
}

// attempts says what a survivor has been through.
func (v *Judgement) attempts() string {
	switch {
	case v.Code != "":
		return fmt.Sprintf("in %s; %d tests, and %d seeds of which %d differed", v.Function, v.Tests, v.Seeds, v.Differed)
	case v.Reached:
		return "hunted"
	}
	return "never reached by the hunt"
}
