package mutation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
	"github.com/seaworthy-raft/seaworthy/campaign/mutation/mutant"
	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

// Judgement is the result of testing one mutant.
type Judgement struct {
	Place
	By By `json:"by"`
	// Check is the property that was violated, or the package whose tests failed.
	Check string `json:"check,omitempty"`
	// Reached reports whether the hunt without a mutant executed the place.
	Reached    bool    `json:"reached"`
	Seeds      uint64  `json:"seeds"`
	CPUSeconds float64 `json:"cpu_seconds"`
}

// By names what detected a mutant.
type By string

// The unit tests run only for mutants that the hunt does not detect. ByNobody marks a survivor.
const (
	ByHunt   By = "hunt"
	ByTests  By = "tests"
	ByNobody By = "nobody"
)

// Judge tests mutants against a hunt and the unit tests.
type Judge struct {
	s       *Source
	simrun  string // with mutants
	without string // without
	seen    Seen
	// CPU is how long each mutant is hunted.
	CPU time.Duration
}

// testsLimit is how long a test binary may run without a mutant. With a mutant it may take slowdown times as long as it
// did without, plus a margin. A mutant that exceeds this counts as detected.
const (
	testsLimit = 10 * time.Minute
	slowdown   = 5
)

// NewJudge builds all programs, and runs that many seeds without a mutant to find out which places a hunt reaches.
func (s *Source) NewJudge(ctx context.Context, seeds uint64) (*Judge, error) {
	j := &Judge{s: s}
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
	for i := range s.packages {
		r := &s.packages[i]
		if len(r.TestGoFiles)+len(r.XTestGoFiles) == 0 {
			continue
		}
		if _, err := gocmd.Run(ctx, s.root, nil, "test", "-c", "-vet=off", "-overlay", s.overlay, "-o", s.tests(r), r.ImportPath); err != nil {
			return nil, err
		}
		r.limit = testsLimit
		began := time.Now()
		if err := s.test(ctx, r, 0); err != nil {
			return nil, fmt.Errorf("the tests fail without a mutant: %w", err)
		}
		r.limit = slowdown*time.Since(began) + 10*time.Second
	}
	j.seen, err = s.Hunt(ctx, j.simrun, 1, seeds)
	return j, err
}

func (s *Source) tests(r *goPackage) string {
	return filepath.Join(s.dir, strings.ReplaceAll(r.ImportPath, "/", "_")+".test")
}

// test runs the tests of a package with the mutant of that number; 0 means no mutant.
func (s *Source) test(ctx context.Context, r *goPackage, number int) error {
	cmd := exec.CommandContext(ctx, s.tests(r), "-test.short", "-test.failfast", "-test.timeout", r.limit.String())
	cmd.Dir = r.Dir
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutant.Active, number))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", r.ImportPath, err, out[:min(len(out), 2000)])
	}
	return nil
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
		if p := &s.Places[i]; p.Change != "" {
			all = append(all, drawn{p, sha256.Sum256([]byte(p.ID))})
		}
	}
	slices.SortFunc(all, func(a, b drawn) int { return slices.Compare(a.rank[:], b.rank[:]) })
	var some []*Place
	for _, d := range all[min(skip, len(all)):min(skip+n, len(all))] {
		some = append(some, d.Place)
	}
	return some
}

// Judge hunts a mutant and, if the hunt does not detect it, runs the unit tests of its package. A non-nil earlier is a
// previous result in which the hunt missed the mutant; the hunt is then not repeated. Judge is safe for concurrent use.
func (j *Judge) Judge(ctx context.Context, p *Place, earlier *Judgement) (*Judgement, error) {
	v := &Judgement{Place: *p, By: ByNobody, Reached: j.seen.reached(p)}
	if earlier != nil {
		v.Reached, v.Seeds, v.CPUSeconds = earlier.Reached, earlier.Seeds, earlier.CPUSeconds
	} else if v.Reached {
		if err := j.hunt(ctx, v); err != nil || v.By == ByHunt {
			return v, err
		}
	}
	for i := range j.s.packages {
		r := &j.s.packages[i]
		if !tests(r, path.Dir(p.File)) {
			continue
		}
		err := j.s.test(ctx, r, p.number)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			v.By, v.Check = ByTests, r.ImportPath
			return v, nil
		}
	}
	return v, nil
}

// tests reports whether r has unit tests for the package in dir: r is that package, its parent, or one of its suites.
func tests(r *goPackage, dir string) bool {
	if len(r.TestGoFiles)+len(r.XTestGoFiles) == 0 {
		return false
	}
	if r.of != "" {
		return r.of == dir
	}
	return strings.HasSuffix(r.ImportPath, "/"+dir) || strings.HasSuffix(r.ImportPath, "/"+path.Dir(dir))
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
		v.By, v.Check = ByHunt, "no end"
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
		return v.By == ByNobody && slices.ContainsFunc(reasons, func(r Reason) bool { return r.Covers(&Branch{Place: &v.Place}) })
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
			how := "hunted"
			if !v.Reached {
				how = "never reached by the hunt"
			}
			fmt.Fprintf(w, "%s (%s)\n", &v.Place, how)
		}
	}
	for _, c := range append(counts, total) {
		fmt.Fprintf(w, "%-18s %4d mutants; found by the hunt %5.1f %%, with the tests %5.1f %%\n",
			c.pkg, c.all, 100*float64(c.hunted)/float64(c.all), 100*float64(c.hunted+c.tested)/float64(c.all))
	}
	fmt.Fprintf(w, "%d others are equivalent mutants, which change nothing observable\n", same)
}
