package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/verify/explore"
)

// exploreFlags holds the flags of simrun explore, except those that shape scopes.
type exploreFlags struct {
	options            explore.Options
	memory             string
	limit              time.Duration
	out, shard         string
	list, merge, plain bool
}

func (p *program) explore() *cobra.Command {
	var o exploreFlags
	var s scopeFlags
	cmd := &cobra.Command{
		Use:   "explore [SCOPE...]",
		Short: "Check every state of the Raft core within stated bounds",
		Long: `explore is a model checker for the production Raft core. It visits every state
that a small cluster can reach within a scope, breadth-first, and checks Raft's
safety properties at every step. The network may lose, duplicate and reorder any
message. A scope bounds everything else: terms, commands, restarts and so on.

Without arguments, explore searches the small version of every standing scope.
The flags from --replicas to --keep-machines change the scopes that are named. If
none is named, they define a new one, which begins with a new cluster or at the
end of the script given by --from.

explore stops at the first violation. It prints a shortest path to it, and writes
that path as a script under --out. The exit code is then 1. It is 0 only if every
scope was exhausted, and 130 if a limit or an interrupt ended a search early.

--shard 3/8 searches every eighth scope and saves the results under --out, so the
same command resumes with the first unfinished scope. A Slurm array task or a pod
of a Kubernetes Indexed Job finds its shard in the environment.`,
		Example: `  simrun explore
  simrun explore --list
  simrun explore --large elections reads
  simrun explore replication --commands 3 --memory 8GiB
  simrun explore --replicas 5 --terms 1 --restarts 1
  simrun explore --from core/testdata/4-membership/4.3-joint-consensus.txt --terms 1
  simrun explore --large --shard 3/8
  simrun explore --merge --out ` + outDir,
		RunE: func(cmd *cobra.Command, names []string) error {
			if o.merge {
				if len(names) > 0 || s.large || s.changed(cmd) {
					return errors.New("--merge reads its scopes from the checkpoints under --out, and takes no others")
				}
				return p.mergeExplored(o.out)
			}
			scopes, err := s.scopes(cmd, names)
			if err != nil {
				return err
			}
			if o.list {
				return cli.Internal(p.listScopes(scopes, len(names) > 0))
			}
			if err := o.check(cmd); err != nil {
				return err
			}
			return p.exploreScopes(scopes, &o)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&o.list, "list", false, "list the scopes instead of searching them; for named ones, also print how they start")
	s.add(cmd)
	f.BoolVar(&o.plain, "plain", false, "turn off the reductions for echoes, stale messages and symmetry")
	f.IntVar(&o.options.Jobs, "jobs", 0, "`number` of workers (default: one per core)")
	f.StringVar(&o.memory, "memory", "4GiB", "give up on a scope before the process exceeds this `size`, in MiB or GiB")
	f.Uint64Var(&o.options.StatesMax, "states", 0, "give up on a scope after about this `number` of states")
	f.DurationVar(&o.limit, "for", 0, "stop after this `duration`, such as 90s or 10m")
	f.StringVar(&o.out, "out", outDir, "`directory` for counterexamples and checkpoints")
	f.StringVar(&o.shard, "shard", "", "search only shard `I/N` of the scopes, such as 3/8; none disables sharding (default: from Slurm or Kubernetes)")
	f.BoolVar(&o.merge, "merge", false, "print the results of all shards under --out, and search nothing")
	return cmd
}

// check validates the flags, and completes the options.
func (o *exploreFlags) check(cmd *cobra.Command) error {
	var n uint64
	var unit string
	_, _ = fmt.Sscanf(o.memory, "%d%s", &n, &unit) // a failure leaves the unit empty
	shift, known := map[string]int{"MiB": 20, "GiB": 30}[unit]
	switch changed := cmd.Flags().Changed; {
	case !known || n >= 1<<30 || n<<shift < 64<<20:
		return fmt.Errorf("--memory %s: want a size of at least 64MiB, such as 512MiB or 8GiB", o.memory)
	case o.options.Jobs < 0 || o.options.Jobs > 4096:
		return fmt.Errorf("--jobs %d: must be from 1 to 4096", o.options.Jobs)
	case changed("for") && o.limit <= 0:
		return fmt.Errorf("--for %v: no state would be searched", o.limit)
	case changed("states") && o.options.StatesMax == 0:
		return errors.New("--states 0: must be at least 1")
	case changed("shard") && o.shard == "":
		return errors.New("--shard is empty: want I/N, or none")
	}
	o.options.MemoryBytes = n << shift
	o.options.Plain = explore.Plain{NoEchoes: o.plain, NoStale: o.plain, NoSymmetry: o.plain}
	return nil
}

func (p *program) listScopes(scopes []explore.Scope, starts bool) error {
	for i := range scopes {
		d, err := explore.Describe(scopes[i])
		if err != nil {
			return err
		}
		if p.json {
			err = hunt.WriteLine(p.stdout, d)
		} else {
			_, err = io.WriteString(p.stdout, d.Text(starts))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// exploreScopes searches the scopes of this process's shard, until one has a violation.
func (p *program) exploreScopes(all []explore.Scope, o *exploreFlags) error {
	shard, err := p.shardOf(o.shard)
	if err != nil {
		return err
	}
	scopes, checkpoint := all, (*explore.Checkpoint)(nil)
	if shard.Of > 0 {
		if checkpoint, err = explore.OpenCheckpoint(o.out, shard.Number, shard.Of, all, o.options.Plain); err != nil {
			return err
		}
		scopes = nil
		for i := shard.Number - 1; i < uint64(len(all)); i += min(shard.Of, uint64(len(all))) {
			scopes = append(scopes, all[i])
		}
	}
	ctx, stop := interruptible()
	defer stop()
	if o.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.limit)
		defer cancel()
	}
	// The search counts what it holds. The rest of the memory is for garbage and for the runtime.
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(o.options.MemoryBytes / 16 * 15)))
	o.options.MemoryBytes = o.options.MemoryBytes/4*3 - 24<<20

	var names []string
	for i := range scopes {
		names = append(names, scopes[i].Name)
	}
	out := exploreOutput{program: p, details: len(all) == 1}
	for i := 0; i < len(scopes) && ctx.Err() == nil && !out.violated(); i++ {
		if checkpoint != nil {
			if j := slices.IndexFunc(checkpoint.Results, func(r *explore.Result) bool { return r.Scope == names[i] }); j >= 0 {
				fmt.Fprintf(p.stderr, "simrun: scope %s was exhausted before\n", names[i])
				out.result(checkpoint.Results[j])
				continue
			}
		}
		r, err := p.exploreScope(ctx, scopes[i], o.options)
		if err != nil {
			return err
		}
		if r.Counterexample != nil {
			out.note(r.SaveScript(o.out))
		}
		if checkpoint != nil {
			out.note(checkpoint.Add(r))
		}
		out.result(r)
	}
	return out.summary(names)
}

// exploreScope searches one scope, and shows its progress: in place on a terminal, and otherwise twice a minute.
func (p *program) exploreScope(ctx context.Context, scope explore.Scope, o explore.Options) (*explore.Result, error) {
	line, logged := newStatusLine(p.stderr, p.json), time.Duration(0)
	defer line.clear()
	o.Progress = func(now explore.Progress) {
		line.show(scope.Name + ": " + now.Text())
		if !line.on && now.Elapsed >= logged+30*time.Second {
			logged = now.Elapsed
			fmt.Fprintf(p.stderr, "simrun: %s: %s\n", scope.Name, now.Text())
		}
	}
	r, err := explore.Run(ctx, scope, o)
	if errors.Is(err, explore.ErrInternal) {
		return nil, cli.Internal(err)
	}
	return r, err
}

func (p *program) mergeExplored(dir string) error {
	names, results, err := explore.Merge(dir)
	if err != nil {
		return err
	}
	out := exploreOutput{program: p}
	for _, r := range results {
		out.result(r)
	}
	return out.summary(names)
}

// exploreOutput prints the results of scopes as they come, and then their summary.
type exploreOutput struct {
	*program
	details bool
	results []*explore.Result
	err     error // the first error from writing anything
}

func (o *exploreOutput) note(err error) {
	if o.err == nil {
		o.err = err
	}
}

func (o *exploreOutput) violated() bool {
	return slices.ContainsFunc(o.results, func(r *explore.Result) bool { return r.Outcome == explore.Violated })
}

func (o *exploreOutput) result(r *explore.Result) {
	o.results = append(o.results, r)
	if o.json {
		o.note(hunt.WriteLine(o.stdout, r))
		return
	}
	var b strings.Builder
	if len(o.results) == 1 {
		b.WriteString(explore.TableHeader)
	}
	b.WriteString(r.Text(o.details))
	if r.Counterexample != nil {
		b.WriteString("\n" + r.Counterexample.Text())
	}
	if r.File != "" {
		file := hunt.ShellQuote(r.File)
		fmt.Fprintf(&b, "\n  repeat    %sexplore --from %s --terms 0\n  keep      cp %s core/testdata\n", hunt.SimrunCommand(), file, file)
	}
	_, err := io.WriteString(o.stdout, b.String())
	o.note(err)
}

func (o *exploreOutput) summary(scopes []string) error {
	s := explore.Summarize(scopes, o.results)
	switch s.Outcome {
	case explore.Violated:
		s.ExitCode = sim.Safety.ExitCode()
	case explore.Incomplete:
		s.ExitCode = hunt.ExitInterrupted
	}
	o.code = s.ExitCode
	if o.json {
		o.note(hunt.WriteLine(o.stdout, s))
	} else {
		_, err := io.WriteString(o.stdout, "\n"+s.Text())
		o.note(err)
	}
	return cli.Internal(o.err)
}
