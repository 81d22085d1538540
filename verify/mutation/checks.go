package mutation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

// A check is a test, a set of tests or a seed. It runs in a new process, with env added to its environment. An error means
// that it could not be run.
type check func(ctx context.Context, env string) (outcome, error)

type outcome struct {
	Failure string // the test or the property that has failed, or ""
	Hash    string // of a seed's run
	CPU     time.Duration
}

// A baseline is what a check does without a mutant.
type baseline struct {
	outcome
	Name    string
	Elapsed time.Duration
	Reached []byte // a bit for each number of a place
}

// reaches reports whether the check can detect the mutant at p.
func (b *baseline) reaches(p *Place) bool {
	return b.Failure == "" && b.Reached[p.number/8]&(1<<(p.number%8)) != 0
}

// A check may take baselineLimit without a mutant. With one, it may take slowdown times as long as it did without, plus
// limitMargin. A mutant that exceeds this twice counts as detected.
const (
	baselineLimit = 10 * time.Minute
	slowdown      = 5
	limitMargin   = 15 * time.Second
)

// noEnd is the failure of a check that has exceeded its time.
const noEnd = "no end"

// runWithin runs a check with a limit on its real time.
func (c check) runWithin(ctx context.Context, limit time.Duration, env string) (outcome, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	o, err := c(limited, env)
	switch {
	case ctx.Err() != nil:
		return o, ctx.Err()
	case limited.Err() != nil:
		return outcome{Failure: noEnd, CPU: o.CPU}, nil
	}
	return o, err
}

// runMutant runs a check with the mutant at p. usual is how long it takes without.
func (c check) runMutant(ctx context.Context, p *Place, usual time.Duration) (outcome, error) {
	return c.runWithin(ctx, slowdown*usual+limitMargin, fmt.Sprintf("%s=%d", mutant.Active, p.number))
}

// measure runs a check without a mutant.
func (s *Source) measure(ctx context.Context, name string, c check) (*baseline, error) {
	file, err := os.CreateTemp(s.dir, "seen")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name())
	if err := errors.Join(file.Truncate(2*(mutant.NumberMax+1)), file.Close()); err != nil {
		return nil, err
	}

	began := time.Now()
	o, err := c.runWithin(ctx, baselineLimit, mutant.Seen+"="+file.Name())
	if err != nil {
		return nil, err
	}
	b := &baseline{outcome: o, Name: name, Elapsed: time.Since(began), Reached: make([]byte, s.numbers/8+1)}

	seen, err := os.ReadFile(file.Name())
	if err != nil {
		return nil, err
	}
	for i := range s.Places {
		if p := &s.Places[i]; Seen(seen).reached(p) {
			b.Reached[p.number/8] |= 1 << (p.number % 8)
		}
	}
	return b, nil
}

// lazy is a value that the first goroutine that needs it computes.
type lazy[T any] struct {
	once  sync.Once
	value T
	err   error
}

func (l *lazy[T]) get(compute func() (T, error)) (T, error) {
	l.once.Do(func() { l.value, l.err = compute() })
	return l.value, l.err
}

// A suite is the test program of one package.
type suite struct {
	program, dir, tmp string
	names             []string // of all its tests
}

func (s *Source) buildSuite(ctx context.Context, p *goPackage) (*suite, error) {
	s.building.Lock()
	defer s.building.Unlock()
	t := &suite{program: filepath.Join(s.dir, strings.ReplaceAll(p.ImportPath, "/", "_")+".test"), dir: p.Dir, tmp: s.dir}
	_, err := gocmd.Run(ctx, s.root, nil, "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", s.overlay, "-o", t.program, p.ImportPath)
	if err != nil {
		return nil, err
	}

	list := exec.CommandContext(ctx, t.program, "-test.list", "^(Test|Example|Fuzz)")
	list.Dir = p.Dir
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the tests of %s: %w", p.ImportPath, err)
	}
	t.names = strings.Fields(string(out))
	return t, nil
}

var failedTest = regexp.MustCompile(`(?m)^--- FAIL: (\S+)`)

// only returns the check that runs the named tests. It skips the others, because -test.run would enable the slow ones.
func (t *suite) only(names ...string) check {
	others := slices.DeleteFunc(slices.Clone(t.names), func(name string) bool { return slices.Contains(names, name) })
	return func(ctx context.Context, env string) (outcome, error) {
		tmp, err := os.MkdirTemp(t.tmp, "") // a test that crashes leaves its files behind
		if err != nil {
			return outcome{}, err
		}
		defer os.RemoveAll(tmp)

		cmd := exec.CommandContext(ctx, t.program, "-test.short", "-test.failfast", "-test.skip", "^("+strings.Join(others, "|")+")$")
		cmd.Dir = t.dir
		out, o, err := runProcess(cmd, env, "TMPDIR="+tmp)
		if name := failedTest.FindSubmatch(out); name != nil && o.Failure != "" {
			o.Failure = string(name[1])
		}
		return o, err
	}
}

// detect runs tests with the mutant at p. Each has passed alone without it. A failure counts only if a test then fails alone
// too, because tests can disturb each other, and a busy machine can disturb any.
func (t *suite) detect(ctx context.Context, p *Place, tests []*baseline) (outcome, error) {
	var names []string
	var usual time.Duration
	for _, test := range tests {
		names = append(names, test.Name)
		usual += test.Elapsed
	}
	together, err := t.only(names...).runMutant(ctx, p, usual)
	if err != nil || together.Failure == "" {
		return together, err
	}

	if i := slices.Index(names, together.Failure); i >= 0 {
		tests = slices.Concat(tests[i:], tests[:i])
	}
	result := outcome{CPU: together.CPU}
	for _, test := range tests {
		alone, err := t.only(test.Name).runMutant(ctx, p, test.Elapsed)
		result.CPU += alone.CPU
		if err != nil || alone.Failure != "" {
			result.Failure = test.Name
			return result, err
		}
	}
	return result, nil
}

// runProcess returns the output of a command. The outcome's Failure is "crash" unless the command succeeds.
func runProcess(cmd *exec.Cmd, env ...string) ([]byte, outcome, error) {
	cmd.Env = append(cmd.Environ(), env...)
	cmd.WaitDelay = time.Second // its children may keep the output open
	out, err := cmd.Output()
	state := cmd.ProcessState
	if state == nil {
		return nil, outcome{}, err
	}

	o := outcome{CPU: state.UserTime() + state.SystemTime()}
	if !state.Success() {
		o.Failure = "crash"
	}
	return out, o, nil
}

// A simulator returns the check for a seed.
type simulator func(seed uint64) check

// buildCoreSimulator builds the simulator of simrun hunt.
func (s *Source) buildCoreSimulator(ctx context.Context) (simulator, error) {
	program, err := s.Build(ctx, "./cmd/simrun")
	return func(seed uint64) check {
		return func(ctx context.Context, env string) (outcome, error) {
			out, o, err := runProcess(exec.CommandContext(ctx, program, "hunt", "--json", "--out", "", "--shard", "none", "--shrink", "0",
				"--jobs", "1", "--seeds", "1", "--base", fmt.Sprint(seed)), env)

			var line hunt.SeedLine
			if json.NewDecoder(bytes.NewReader(out)).Decode(&line) != nil {
				return o, err // the program has crashed, or could not be started
			}
			o.Hash = line.TraceHash
			if line.Verdict == sim.Unknown.String() { // the checker has given up
				o.Failure = ""
			} else if o.Failure != "" {
				o.Failure = cmp.Or(line.Property, line.Verdict)
			}
			return o, err
		}
	}, err
}

// buildServerSimulator builds the simulator of simrun server hunt --long.
func (s *Source) buildServerSimulator(ctx context.Context) (simulator, error) {
	s.building.Lock()
	defer s.building.Unlock()
	dir, err := os.MkdirTemp(s.dir, "worker")
	var r *runner.Runner
	if err == nil {
		r, err = worker.Build(ctx, dir, s.replace)
	}
	return func(seed uint64) check {
		return func(ctx context.Context, env string) (outcome, error) {
			run, err := r.RunContext(ctx, worker.DrawRarest(seed), env)
			if err != nil {
				return outcome{}, err
			}
			if run.Property == engine.ValidTest {
				return outcome{}, fmt.Errorf("seed %d of the server: %s", seed, run.Detail)
			}

			o := outcome{Failure: string(run.Property), CPU: run.CPU}
			if run.Exact {
				o.Hash = fmt.Sprint(run.Hash)
			}
			return o, nil
		}
	}, err
}
