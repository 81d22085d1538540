package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

// huntShrinkKinds is how many kinds of failure a hunt shrinks at most.
const huntShrinkKinds = 3

// A smallRun is the result of shrinking a run.
type smallRun struct {
	*hunt.Outcome
	size string // one line that compares its size with the original
	bulk uint64 // see finishedRun
	// save writes its directory. If ctx is done, it writes only what takes no more than a moment.
	save        func(ctx context.Context, dir string)
	interrupted bool
}

func (c *commands) shrinkCommand() *cobra.Command {
	var dir string
	var attempts int
	cmd := &cobra.Command{
		Use:   "shrink DIR|PLAN",
		Short: "Shrink a failing run to a minimal example",
		Long: `shrink removes whatever a run does not need in order to fail in the same way. It
writes a directory like that of a failing seed, with a timeline short enough to read.

The result depends on the number of attempts, not on the machine. Ctrl-C stops
early and keeps the smallest run so far, which may be an earlier result in --out.
The exit code is that of the failure, also after Ctrl-C.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("runs") { // The argument may have selected another subject.
				attempts = c.subject.shrinkBudget().attempts
			}
			if attempts < 1 {
				return fmt.Errorf("--runs %d: must be at least 1", attempts)
			}
			if err := hunt.CheckDir(dir); err != nil {
				return err
			}
			return c.do(func(ctx context.Context) error { return c.shrinkTarget(ctx, args[0], dir, attempts) })
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&attempts, "runs", c.subject.shrinkBudget().attempts, "`number` of shrinking attempts")
	f.StringVar(&dir, "out", "", "`directory` for the result (default: small/ in the failing seed's directory)")
	return cmd
}

// shrinkTarget shrinks the run that an argument names into dir, or into the default directory if dir is empty.
func (c *commands) shrinkTarget(ctx context.Context, target, dir string, attempts int) error {
	failed, err := c.subject.replay(ctx, target, showNothing)
	if err != nil {
		return onlyBuiltIn(err)
	}
	out := failed.outcome()
	if !failed.violates() {
		return notFailing(out, target)
	}
	if r := out.Recorded; r != nil && r.Property != "" && r.Property != out.Property() {
		fmt.Fprintf(c.stderr, "simrun: the recorded run violated %s, but it now violates %s; shrinking that failure instead\n", r.Property, out.Property())
	}

	if dir == "" {
		dir = filepath.Join(cmp.Or(out.Folder, filepath.Join(outDir, hunt.SeedFolder(out.Seed))), hunt.SmallName)
	}
	if err := cmp.Or(hunt.CheckDir(dir), failed.checkSmallDir(dir)); err != nil { // Fail now, not after thousands of runs.
		return err
	}
	limitMemory(0)
	small := c.shrinkRun(ctx, failed, dir, attempts, 0)

	c.code = small.ExitCode
	if c.json {
		return cli.Internal(hunt.WriteLine(c.stdout, small.line("run")))
	}
	return cli.Internal(errors.Join(c.print(small.storyText(out.Seed)+"\n"), small.WriteText(c.stdout, styleFor(c.stdout))))
}

// shrinkRun shrinks a failed run and writes the result to dir. limit, unless zero, is the time for the attempts.
func (c *commands) shrinkRun(ctx context.Context, failed finishedRun, dir string, attempts int, limit time.Duration) *smallRun {
	line := newStatusLine(c.stderr, c.json)
	limited, cancel := withLimit(ctx, limit)
	defer cancel()
	made := 0
	small := failed.shrink(limited, attempts, func(n int, size string) {
		made = n
		line.progress(func() string {
			return fmt.Sprintf("%d/%d attempts: %s; Ctrl-C stops and keeps this run", n, attempts, size)
		})
	})
	line.clear()

	saving, cancel := withGrace(ctx, saveGrace)
	defer cancel()
	from := hunt.Origin{TraceHash: failed.outcome().Line().TraceHash, Attempts: attempts}
	if limited.Err() != nil {
		small.interrupted = ctx.Err() != nil
		why := "out of time"
		if small.interrupted {
			why = "interrupted"
		}
		stopped := fmt.Sprintf("; %s after %d attempts; more attempts may shrink it further", why, made)

		// A shrink that was cut short must not replace a better result.
		kept := c.keptSmall(saving, dir, hunt.Origin{TraceHash: from.TraceHash})
		if kept != nil && kept.bulk() <= small.bulk {
			return &smallRun{Outcome: kept.outcome().Outcome, size: "as before" + stopped, interrupted: small.interrupted}
		}
		from.Attempts = made
		small.size += stopped
	}
	small.save(saving, dir)
	small.WriteOrigin(from)
	return small
}

// keptSmall returns the shrunk run in dir. It returns nil unless that run was derived from the wanted one, with at least
// as many attempts, and still fails.
func (c *commands) keptSmall(ctx context.Context, dir string, want hunt.Origin) finishedRun {
	from, ok := hunt.ReadOrigin(dir)
	if !ok || from.TraceHash != want.TraceHash || from.Attempts < want.Attempts {
		return nil
	}
	return c.failsAgain(ctx, dir)
}

// failsAgain replays the run in dir. It returns nil unless the run fails exactly as recorded, before ctx is done.
func (c *commands) failsAgain(ctx context.Context, dir string) finishedRun {
	r, err := c.subject.replay(ctx, dir, showNothing)
	if err != nil || !r.violates() || !r.outcome().Repeated() {
		return nil
	}
	return r
}

// shrinkFlag adds --shrink to a command that ends with the summary of a hunt. The command must call checkShrinkFlag.
func (c *commands) shrinkFlag(cmd *cobra.Command) {
	cmd.Flags().IntVar(&c.attempts, "shrink", c.subject.shrinkBudget().huntAttempts,
		"shrink one run of each kind of failure with this many `attempts`; 0 disables shrinking")
}

func (c *commands) checkShrinkFlag() error {
	if c.attempts < 0 {
		return fmt.Errorf("--shrink %d: must not be negative", c.attempts)
	}
	return nil
}

// shrinkFailures shrinks one run of each kind of failure. It skips runs that cannot be replayed.
func (c *commands) shrinkFailures(ctx context.Context, s *hunt.Summary) error {
	if c.attempts == 0 {
		return nil
	}
	done := map[string]bool{}
	for _, failed := range s.Failed {
		kind := failed.Fingerprint()
		if failed.Folder == "" || done[kind] {
			continue
		}
		done[kind] = true
		if len(done) > huntShrinkKinds || ctx.Err() != nil {
			fmt.Fprintf(c.stderr, "simrun: seed %d was not shrunk; to shrink it: %sshrink %s\n",
				failed.Seed, hunt.SimrunCommand(), hunt.ShellQuote(failed.Folder))
			continue
		}

		small, err := c.smallOf(ctx, failed)
		if err != nil {
			fmt.Fprintf(c.stderr, "simrun: seed %d was not shrunk: %v\n", failed.Seed, err)
			continue
		}
		if err := c.printSmall(failed.Seed, small); err != nil {
			return err
		}
	}
	return nil
}

// smallOf shrinks a failure that a hunt found. It reuses an earlier result that had at least as many attempts.
func (c *commands) smallOf(ctx context.Context, failed *hunt.Outcome) (*smallRun, error) {
	dir := filepath.Join(failed.Folder, hunt.SmallName)
	kept := c.keptSmall(ctx, dir, hunt.Origin{TraceHash: failed.Line().TraceHash, Attempts: c.attempts})
	if kept != nil {
		return &smallRun{Outcome: kept.outcome().Outcome, size: "as before; simrun shrink shrinks it again"}, nil
	}

	again := c.failsAgain(ctx, failed.Folder)
	switch {
	case ctx.Err() != nil:
		return nil, errors.New("interrupted")
	case again == nil || again.outcome().TraceHash != failed.TraceHash:
		return nil, fmt.Errorf("this build does not reproduce the run in %s", failed.Folder)
	}
	if !c.json {
		fmt.Fprintf(c.stderr, "simrun: shrinking seed %d with up to %d attempts\n", failed.Seed, c.attempts)
	}
	return c.shrinkRun(ctx, again, dir, c.attempts, c.subject.shrinkBudget().timeFor(c.attempts)), nil
}

// printSmall prints the result of shrinking a seed of a hunt, which has already shown the failure in full.
func (p *program) printSmall(seed uint64, small *smallRun) error {
	if p.json {
		return hunt.WriteLine(p.stdout, small.line("smaller"))
	}
	lines := []string{small.storyText(seed)}
	if f := small.Failure; f != nil {
		what, _, _ := strings.Cut(f.Detail, "\n")
		what, _, _ = strings.Cut(what, ": {") // The story has the state that such a dump shows.
		lines = append(lines, f.Property+": "+what)
	}
	for _, file := range small.NotWritten {
		lines = append(lines, "not written: "+file)
	}
	if small.Folder != "" {
		lines = append(lines, small.Repeat())
	}
	return p.print(strings.Join(lines, "\n  ") + "\n")
}

// storyText returns the run's size and its story, without a final newline. seed is that of the original run, because a
// shrunk plan may have another.
func (s *smallRun) storyText(seed uint64) string {
	return strings.Join(append([]string{fmt.Sprintf("seed %d, shrunk: %s", seed, s.size)}, s.Story...), "\n  ")
}

// line returns the run as a line of --json with the given type.
func (s *smallRun) line(kind string) hunt.SeedLine {
	l := s.Line()
	l.Type = kind
	l.Interrupted = s.interrupted
	return l
}
