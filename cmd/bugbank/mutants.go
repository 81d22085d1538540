package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/campaign/mutation"
	"github.com/seaworthy-raft/seaworthy/campaign/pool"
)

// mutate instruments the module in the current directory. done removes the temporary files.
func mutate(cmd *cobra.Command) (s *mutation.Source, done func(), err error) {
	if _, err := openBank(); err != nil {
		return nil, nil, err
	}
	tmp, err := os.MkdirTemp("", "bugbank-")
	if err != nil {
		return nil, nil, internal(err)
	}
	done = func() { _ = os.RemoveAll(tmp) }
	if s, err = mutation.Mutate(cmd.Context(), ".", tmp); err != nil {
		done()
		return nil, nil, internal(err)
	}
	return s, done, nil
}

func branches() *cobra.Command {
	seeds, base, all := uint64(2000), uint64(1), false
	cmd := &cobra.Command{
		Use:   "branches",
		Short: "Measure the branch coverage of a hunt",
		Long: `branches runs a hunt and prints its branch coverage of the replicated code, by
package. It lists the branches that were never taken, except for those that
testdata/branches.md explains. A branch is one outcome of a condition, or one case
of a switch.`,
		Example: "  bugbank branches\n  bugbank branches --seeds 200",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, done, err := mutate(cmd)
			if err != nil {
				return err
			}
			defer done()
			program, err := s.Build(cmd.Context(), "./cmd/simrun")
			if err != nil {
				return internal(err)
			}
			seen, err := s.Hunt(cmd.Context(), program, base, seeds)
			if err != nil {
				return internal(err)
			}
			reasons, err := readReasons(reasonsName)
			if err != nil {
				return internal(err)
			}
			branches := s.Branches(seen)
			explained := 0
			for i := range branches {
				b := &branches[i]
				if b.Taken {
					continue
				}
				if slices.ContainsFunc(reasons, func(r mutation.Reason) bool { return r.Covers(b) }) {
					explained++
					if !all {
						continue
					}
				}
				fmt.Printf("%s:%d %s: %s: %s\n", b.File, b.Line, b.Function, b.Never(), b.Text)
			}
			for _, s := range mutation.Taken(branches) {
				fmt.Printf("%-18s %5d of %5d branches, %5.1f %%\n", s.Room, s.Of, s.All, 100*float64(s.Of)/float64(s.All))
			}
			fmt.Printf("%d of the others are explained in %s\n", explained, reasonsName)
			return nil
		},
	}
	cmd.Flags().Uint64Var(&seeds, "seeds", seeds, "number of `seeds`")
	cmd.Flags().Uint64Var(&base, "base", base, "first `seed`")
	cmd.Flags().BoolVar(&all, "all", false, "also list the branches that are explained")
	return cmd
}

// These files explain why a hunt never takes some branches, and why some mutants are equivalent to the original.
const (
	reasonsName = "testdata/branches.md"
	equalsName  = "testdata/mutants.md"
)

func readReasons(name string) ([]mutation.Reason, error) {
	in, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return mutation.ReadReasons(in)
}

func mutants() *cobra.Command {
	sample, skip, cpu, name := uint32(200), uint32(0), time.Minute, ".cache/mutants.jsonl"
	cmd := &cobra.Command{
		Use:   "mutants",
		Short: "Run mutation testing against the simulator and the unit tests",
		Long: `mutants makes one small change at a time to the replicated code. It hunts each
mutant and, if the hunt does not detect it, runs the unit tests of its package. It
prints the share of mutants that were detected, and lists the survivors, except
for the equivalent mutants in testdata/mutants.md.

Results are saved in a file and reused until the enclosing function changes, so an
interrupted run can be resumed. Survivors are run against the unit tests again,
because there may be new tests.

Mutants for which checks were written inflate the score. Use --skip to draw a
fresh sample.`,
		Example: "  bugbank mutants\n  bugbank mutants --skip 500\n  bugbank mutants --sample 1000 --cpu 30s",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			earlier, err := readJudgements(name)
			if err != nil {
				return err
			}
			reasons, err := readReasons(equalsName)
			if err != nil {
				return fmt.Errorf("%w (run bugbank at the root of the module)", err)
			}
			s, done, err := mutate(cmd)
			if err != nil {
				return err
			}
			defer done()
			var left []*mutation.Place
			var all []*mutation.Judgement
			drawn := s.Sample(int(skip), int(sample))
			if len(drawn) == 0 {
				return fmt.Errorf("--sample %d and --skip %d leave no mutant", sample, skip)
			}
			for _, p := range drawn {
				if v := earlier[p.ID]; v != nil && v.By != mutation.ByNobody {
					v.File, v.Line = p.File, p.Line
					all = append(all, v)
				} else {
					left = append(left, p)
				}
			}
			if len(left) > 0 {
				judged, err := judge(cmd, s, left, earlier, cpu, name)
				all = append(all, judged...)
				if err != nil {
					return internal(err)
				}
			}
			mutation.Report(os.Stdout, all, reasons)
			return nil
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint32Var(&sample, "sample", sample, "`number` of mutants; a larger sample includes a smaller one")
	f.Uint32Var(&skip, "skip", skip, "skip this `number` of mutants before taking the sample")
	f.DurationVar(&cpu, "cpu", cpu, "CPU `time` for each hunt")
	f.StringVar(&name, "results", name, "`file` in which results are saved and looked up")
	return cmd
}

// judge tests the mutants and appends the results to the file name. Mutants with an earlier result are not hunted
// again.
func judge(cmd *cobra.Command, s *mutation.Source, places []*mutation.Place, earlier map[string]*mutation.Judgement, cpu time.Duration, name string) ([]*mutation.Judgement, error) {
	ctx := cmd.Context()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, err
	}
	out, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	j, err := s.NewJudge(ctx, 1000)
	if err != nil {
		return nil, err
	}
	j.CPU = cpu
	type judged struct {
		*mutation.Judgement
		err error
	}
	var all []*mutation.Judgement
	var failed error
	pool.Run(ctx, pool.Options{Jobs: uint64(len(places))}, func(n uint64) judged {
		v, err := j.Judge(ctx, places[n], earlier[places[n].ID])
		return judged{v, err}
	}, func(n uint64, v judged) (more bool) {
		if failed = v.err; failed == nil {
			failed = campaign.WriteLine(out, v.Judgement)
		}
		if failed != nil {
			return false
		}
		all = append(all, v.Judgement)
		fmt.Fprintf(os.Stderr, "%d of %d: %s: %s\n", n+1, len(places), v.By, v.Judgement)
		return true
	})
	return all, errors.Join(failed, ctx.Err())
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
