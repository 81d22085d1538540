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
)

// Judgement says who noticed a mutant.
type Judgement struct {
	Place
	By By `json:"by"`
	// Check is the property that was violated, or the package whose tests failed.
	Check string `json:"check,omitempty"`
	// Reached reports whether the hunt without a mutant has come by the place.
	Reached    bool    `json:"reached"`
	Seeds      uint64  `json:"seeds"`
	CPUSeconds float64 `json:"cpu_seconds"`
}

// By is who noticed a mutant.
type By string

// A mutant that the hunt finds is not shown to the tests.
const (
	ByHunt   By = "hunt"
	ByTests  By = "tests"
	ByNobody By = "nobody"
)

// Judge has what mutants are judged with.
type Judge struct {
	s       *Source
	simrun  string // with mutants
	without string // without
	seen    Seen
	// CPU is how long each mutant is hunted.
	CPU time.Duration
}

// testsLimit is how long a test program may take without a mutant. With one it may take slowdown times what it took then, and a little
// more; a mutant that makes it take longer is noticed.
const (
	testsLimit = 10 * time.Minute
	slowdown   = 5
)

// NewJudge builds all programs, and makes a hunt of so many seeds without a mutant to see which places it comes by.
func (s *Source) NewJudge(ctx context.Context, seeds uint64) (*Judge, error) {
	j := &Judge{s: s}
	var err error
	if j.simrun, err = s.Build(ctx, "./cmd/simrun"); err != nil {
		return nil, err
	}
	plain := filepath.Join(s.dir, "plain")
	if err := os.Mkdir(plain, 0o700); err != nil {
		return nil, err
	}
	if j.without, err = bugbank.BuildUnmutated(ctx, s.root, plain); err != nil {
		return nil, err
	}
	for i := range s.rooms {
		r := &s.rooms[i]
		if len(r.TestGoFiles)+len(r.XTestGoFiles) == 0 {
			continue
		}
		if _, err := s.goCommand(ctx, "test", "-c", "-vet=off", "-overlay", s.overlay, "-o", s.tests(r), r.ImportPath); err != nil {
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

func (s *Source) tests(r *room) string {
	return filepath.Join(s.dir, strings.ReplaceAll(r.ImportPath, "/", "_")+".test")
}

// test runs the tests of a package with a mutant; zero: without.
func (s *Source) test(ctx context.Context, r *room, number int) error {
	cmd := exec.CommandContext(ctx, s.tests(r), "-test.short", "-test.failfast", "-test.timeout", r.limit.String())
	cmd.Dir = r.Dir
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutant.Active, number))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", r.ImportPath, err, out[:min(len(out), 2000)])
	}
	return nil
}

// Sample returns n mutants, behind the first skip ones of a random order that lasts for as long as their functions stay the same.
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

// Judge hunts a mutant and, if the hunt does not find it, runs the unit tests of its package with it. If there is an earlier judgement, the hunt
// has not found it, and is not repeated. Several mutants can be judged at the same time.
func (j *Judge) Judge(ctx context.Context, p *Place, earlier *Judgement) (*Judgement, error) {
	v := &Judgement{Place: *p, By: ByNobody, Reached: j.seen.reached(p)}
	if earlier != nil {
		v.Reached, v.Seeds, v.CPUSeconds = earlier.Reached, earlier.Seeds, earlier.CPUSeconds
	} else if v.Reached {
		if err := j.hunt(ctx, v); err != nil || v.By == ByHunt {
			return v, err
		}
	}
	for i := range j.s.rooms {
		r := &j.s.rooms[i]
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

// tests reports whether r has unit tests for the package in the directory dir: its own, those of the package that it is a part of, or a suite.
func tests(r *room, dir string) bool {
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

// Report writes how many mutants were noticed, by package, and lists the others by file. Those for which there is a reason change nothing that
// anybody could notice, and are left out.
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
		room                string
		all, hunted, tested int
	}
	var counts []*count
	total := &count{room: "all"}
	for _, v := range all {
		room := path.Dir(v.File)
		if len(counts) == 0 || counts[len(counts)-1].room != room {
			counts = append(counts, &count{room: room})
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
			c.room, c.all, 100*float64(c.hunted)/float64(c.all), 100*float64(c.hunted+c.tested)/float64(c.all))
	}
	fmt.Fprintf(w, "%d others change nothing that could be noticed\n", same)
}
