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

// mutate mutates the module that bugbank was started in.
func mutate(cmd *cobra.Command) (s *mutation.Source, done func(), err error) {
	if _, err := openBank(); err != nil {
		return nil, nil, err
	}
	dir, done, err := scratch()
	if err != nil {
		return nil, nil, err
	}
	s, err = mutation.Mutate(cmd.Context(), ".", dir)
	if err != nil {
		done()
		return nil, nil, internal(err)
	}
	return s, done, nil
}

func branches() *cobra.Command {
	seeds, base, all := uint64(2000), uint64(1), false
	cmd := &cobra.Command{
		Use:   "branches",
		Short: "Show which branches of the code a hunt takes",
		Long: `branches runs a hunt and shows how many branches of the replicated code it takes,
by package, and lists those that it never does, unless docs/branches.md says why.
A branch is an outcome of a condition, or a case of a switch.`,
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
	cmd.Flags().BoolVar(&all, "all", false, "list those that are explained too")
	return cmd
}

// Pages with reasons: why a hunt never takes some branches, and why nobody can notice some mutants.
const (
	reasonsName = "docs/branches.md"
	equalsName  = "docs/mutants.md"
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
		Short: "Change the code in small ways, and count who notices",
		Long: `mutants changes the replicated code in one place at a time, hunts each mutant
and, if the hunt does not find it, runs the unit tests of its package. It prints
how many were noticed, and lists the others.

What has been judged is kept in a file, and is not judged again until the
function around it changes. So a run may be interrupted, and go on later. What
nobody has noticed is shown to the tests again, as there may be new ones.

Mutants that checks were written for flatter the score: --skip draws others.`,
		Example: "  bugbank mutants\n  bugbank mutants --skip 500\n  bugbank mutants --sample 1000 --cpu 30s",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			earlier, err := readJudgements(name)
			if err != nil {
				return err
			}
			reasons, err := readReasons(equalsName)
			if err != nil {
				return err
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
	f.Uint32Var(&skip, "skip", skip, "leave out the sample of this `number` of mutants")
	f.DurationVar(&cpu, "cpu", cpu, "CPU `time` for each hunt")
	f.StringVar(&name, "results", name, "`file` to which judgements are added, and from which they are taken")
	return cmd
}

// judge judges the mutants, and adds what comes out to the file name. Those that were judged earlier are not hunted again.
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

// readJudgements reads what judge has written; no file has none.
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
