package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/pool"
	"github.com/seaworthy-raft/seaworthy/verify/mutation"
	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
)

// mutate instruments the module in the current directory or, unless since is empty, what has changed in dirs since that
// commit. done removes the temporary files.
func mutate(cmd *cobra.Command, since string, dirs ...string) (s *mutation.Source, done func(), err error) {
	if _, err := openBank(); err != nil {
		return nil, nil, err
	}
	tmp, err := os.MkdirTemp("", "bugbank-")
	if err != nil {
		return nil, nil, cli.Internal(err)
	}
	done = func() { _ = os.RemoveAll(tmp) }
	if since == "" {
		s, err = mutation.Mutate(cmd.Context(), ".", tmp)
	} else {
		s, err = mutation.MutateChanges(cmd.Context(), ".", tmp, since, dirs...)
	}
	if err != nil {
		done()
		return nil, nil, cli.Internal(err)
	}
	return s, done, nil
}

// equalsName is the file that explains why some mutants are equivalent to the original.
const equalsName = "testdata/mutants.md"

func readReasons(name string) ([]mutation.Reason, error) {
	in, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return mutation.ReadReasons(in)
}

type mutantsOptions struct {
	sample, skip uint32
	cpu          time.Duration
	results      string
	jobs         int

	since, out, shard string
	dirs              []string
	seeds             uint64
}

// changeCPU is the default of --cpu for a change, whose seeds all reach the mutant.
const changeCPU = 10 * time.Second

func mutants() *cobra.Command {
	var o mutantsOptions
	cmd := &cobra.Command{
		Use:   "mutants",
		Short: "Run mutation testing against the simulators and the unit tests",
		Long: `mutants makes one small change at a time to the code, and checks whether a hunt or
the unit tests of its package detect it. It prints the share of mutants that were
detected, and lists the survivors, except for those that testdata/mutants.md
explains. One build holds all mutants.

With --since, it tests a change: it mutates the lines of core, replica, wal and
server that differ from a commit. Each mutant meets the quick tests that reach its
line, then the seeds that do, then the other tests, until one fails. The exit code
is 1 if a mutant survives without a reason. Shards may share --out, and each prints
all results that it finds there.

Without --since, it scores the core's hunt on a sample of the replicated code.
Mutants for which checks were written inflate that score; --skip draws a fresh
sample.

Results are saved, so an interrupted run can be resumed. With --since, they hold
until any Go file changes. Otherwise they hold until the enclosing function does,
and survivors are tested again, because there may be new tests.`,
		Example: `  bugbank mutants --since main
  bugbank mutants --since HEAD~3 --in wal,server/internal/transport
  bugbank mutants --since main~100 --sample 600 --shard 1/4 --out /shared/mutants
  bugbank mutants --skip 500 --cpu 30s`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.complete(cmd); err != nil {
				return err
			}
			return o.run(cmd)
		},
	}

	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.since, "since", "", "mutate the lines that differ from this `commit`")
	f.Uint32Var(&o.sample, "sample", 200, "`number` of mutants; a larger sample includes a smaller one; with --since, the default is all")
	f.Uint32Var(&o.skip, "skip", 0, "skip this `number` of mutants before taking the sample")
	f.DurationVar(&o.cpu, "cpu", time.Minute, "CPU `time` for each mutant's seeds; with --since, the default is "+changeCPU.String())
	f.IntVar(&o.jobs, "jobs", 0, "`number` of mutants tested concurrently (default: one per core)")
	f.StringVar(&o.results, "results", ".cache/mutants.jsonl", "without --since, the `file` in which results are saved and looked up")
	f.StringVar(&o.out, "out", ".cache/mutants", "with --since, the `directory` in which results are saved and looked up")
	f.StringSliceVar(&o.dirs, "in", nil, "with --since, mutate only in these `directories`")
	f.Uint64Var(&o.seeds, "seeds", 300, "with --since, look among this `number` of the core's seeds, and a fifth as many of the server's")
	f.StringVar(&o.shard, "shard", "1/1", "with --since, test only part `I/N` of the sample")
	cmd.MarkFlagsMutuallyExclusive("since", "results")
	return cmd
}

// complete checks the flags, and sets the defaults that depend on --since.
func (o *mutantsOptions) complete(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	switch {
	case o.jobs < 0:
		return errors.New("--jobs must not be negative")
	case o.since == "" && slices.ContainsFunc([]string{"since", "out", "in", "seeds", "shard"}, given):
		return errors.New("--since needs a commit, and --out, --in, --seeds and --shard need --since")
	case o.since == "":
		return nil
	}

	if !given("sample") {
		o.sample = mutant.NumberMax
	}
	if !given("cpu") {
		o.cpu = changeCPU
	}
	return nil
}

func (o *mutantsOptions) run(cmd *cobra.Command) error {
	shard, err := hunt.ParseShard(o.shard)
	if err != nil {
		return err
	}
	if o.since != "" {
		o.results = filepath.Join(o.out, fmt.Sprintf("mutants-%d-of-%d.jsonl", shard.Number, shard.Of))
	}
	if _, err := readJudgements(o.results); err != nil { // a foreign file is refused before any work
		return err
	}
	reasons, err := readReasons(equalsName)
	if err != nil {
		return fmt.Errorf("%w (run bugbank at the root of the module)", err)
	}
	unexplained := func(v *mutation.Judgement) bool {
		excuses := func(r mutation.Reason) bool { return r.Excuses(&v.Place) }
		return v.By == mutation.ByNobody && !slices.ContainsFunc(reasons, excuses)
	}

	s, done, err := mutate(cmd, o.since, o.dirs...)
	if err != nil {
		return err
	}
	defer done()
	total := len(s.Places)
	drawn := s.Sample(int(o.skip), int(o.sample))
	if total == 0 {
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "no line with a mutant has changed since %s; declarations and deleted lines "+
			"get none\n", o.since)
		return cli.Internal(err)
	}
	if len(drawn) == 0 {
		return fmt.Errorf("--sample %d and --skip %d leave no mutant", o.sample, o.skip)
	}

	var j *mutation.Judge
	if o.since != "" {
		j, err = s.NewChangeJudge(o.seeds, o.out, cmd.ErrOrStderr())
		if err != nil {
			return cli.Internal(err)
		}
	}
	results, err := o.readResults(j)
	if err != nil {
		return err
	}

	var left []*mutation.Place
	for i, p := range drawn {
		if v := results[p.ID]; uint64(i)%shard.Of == shard.Number-1 && (v == nil || (o.since == "" && unexplained(v))) {
			left = append(left, p)
		}
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%d mutants, of which %d are in the sample and %d are left to test\n", total, len(drawn), len(left))
	if len(left) > 0 {
		if j == nil { // it takes long to prepare
			j, err = s.NewJudge(cmd.Context(), 1000)
		}
		if err == nil {
			err = o.judge(cmd, j, left, results)
		}
		if err != nil {
			return cli.Internal(err)
		}
	}

	results, err = o.readResults(j) // other shards may have added some
	if err != nil {
		return err
	}
	var all []*mutation.Judgement
	for _, p := range drawn {
		if v := results[p.ID]; v != nil {
			v.Place = *p // the function may have moved
			all = append(all, v)
		}
	}
	if len(all) > 0 {
		mutation.Report(cmd.OutOrStdout(), all, reasons)
	}
	if len(all) < len(drawn) {
		fmt.Fprintf(cmd.OutOrStdout(), "%d mutants are left to other shards\n", len(drawn)-len(all))
	}
	if o.since != "" && slices.ContainsFunc(all, unexplained) {
		return cli.Internal(fmt.Errorf("give each survivor a check, a test or a reason in %s, or delete its code", equalsName))
	}
	return nil
}

// judge tests the mutants, and appends the results to their file.
func (o *mutantsOptions) judge(cmd *cobra.Command, j *mutation.Judge, places []*mutation.Place, earlier map[string]*mutation.Judgement) error {
	ctx := cmd.Context()
	if err := os.MkdirAll(filepath.Dir(o.results), 0o755); err != nil {
		return err
	}
	out, err := os.OpenFile(o.results, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer out.Close()

	j.CPU = o.cpu

	// Each result is saved at once, since an earlier mutant may take long.
	var mu sync.Mutex
	finished := 0
	save := func(v *mutation.Judgement) error {
		mu.Lock()
		defer mu.Unlock()
		finished++
		fmt.Fprintf(cmd.ErrOrStderr(), "%d of %d: %s: %s\n", finished, len(places), v.By, v)
		return hunt.WriteLine(out, v)
	}

	var failed error
	pool.Run(ctx, pool.Options{Workers: o.jobs, Jobs: uint64(len(places))}, func(n uint64) error {
		v, err := j.Judge(ctx, places[n], earlier[places[n].ID])
		if err != nil {
			return err
		}
		return save(v)
	}, func(_ uint64, err error) (more bool) {
		failed = err
		return err == nil
	})
	return cmp.Or(failed, ctx.Err())
}

// readResults returns the saved results by the ID of their place. With --since, those are the ones of all shards that still
// hold for j.
func (o *mutantsOptions) readResults(j *mutation.Judge) (map[string]*mutation.Judgement, error) {
	if o.since == "" {
		return readJudgements(o.results)
	}

	names, _ := fs.Glob(os.DirFS(o.out), "mutants-*-of-*.jsonl") // the pattern is valid
	all := map[string]*mutation.Judgement{}
	for _, name := range names {
		some, err := readJudgements(filepath.Join(o.out, name))
		if err != nil {
			return nil, err
		}
		for id, v := range some {
			if j.Holds(v) {
				all[id] = v
			}
		}
	}
	return all, nil
}

// readJudgements reads the results that judge wrote. A missing file has none.
func readJudgements(name string) (map[string]*mutation.Judgement, error) {
	in, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer in.Close()
	all := map[string]*mutation.Judgement{}
	for d := json.NewDecoder(bufio.NewReader(in)); ; {
		v := &mutation.Judgement{}
		if err := d.Decode(v); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if v.ID == "" {
			return nil, fmt.Errorf("refusing to append to %s, which is not a results file of bugbank mutants", name)
		}
		all[v.ID] = v
	}
}
