package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/fate"
	"github.com/seaworthy-raft/seaworthy/sim"
)

func (p *program) fate() *cobra.Command {
	core := &coreSubject{program: p}
	cmd := &cobra.Command{
		Use:   "fate DIR|SEED",
		Short: "Find the decision that made a failure likely (causality analysis)",
		Long: fmt.Sprintf(`fate replays a failing run up to a branch point and continues from there %d times
with different random choices. It does so for a series of branch points. From
early points most runs pass; after some decision most of them fail in the same
way as the original. That decision is where to start debugging. fate adds it to
report.html and saves it in the run's directory as fate.json.

After a fix, run fate on that directory again. It repeats the runs from the
branch points that had failures, and reports how much confidence they give. The
exit code is 1 if any of them still fails.`, fate.Tries),
		Example: `  simrun fate ` + outDir + `/seed-42`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			return p.interruptibly(func(ctx context.Context) error { return core.findFate(ctx, args[0]) })
		},
	}
	core.focusFlag(cmd)
	return cmd
}

// findFate analyzes the run that an argument names. If that run passes now, it tries the fix instead.
func (c *coreSubject) findFate(ctx context.Context, target string) error {
	s, err := parseTarget(target)
	if err != nil {
		return err
	}
	r, err := c.execute(ctx, s, showNothing)
	if err != nil {
		return onlyBuiltIn(err)
	}
	out, kept := r.out, hunt.KeptFate(s)
	if out.Result.Tape == nil || (out.Result.Failure == nil && (kept == nil || out.Loose)) {
		return notFailing(out, target)
	}

	line := newStatusLine(c.stderr, c.json)
	o := fate.Options{Run: hunt.RunOf(s, out), Progress: func(places int) {
		if line.on {
			line.show(fmt.Sprintf("%d branch points tried", places))
		}
	}}
	var found *fate.Result
	var fix *fate.Fix
	if out.Result.Failure != nil {
		found = fate.Find(ctx, out.Result, o)
	} else {
		fix = fate.TryFix(ctx, s.Repro.Tape, kept.Places, o)
	}
	line.clear()
	switch {
	case found != nil:
		return c.printFate(r, hunt.FateOf(out.Result, found))
	case fix != nil:
		return cli.Internal(c.printFix(fix))
	}
	c.code = hunt.ExitInterrupted
	_, err = fmt.Fprintln(c.stderr, "simrun: interrupted before anything was found")
	return cli.Internal(err)
}

// printFate prints the result of an analysis. If the run was replayed exactly, it also saves the result in the run's
// directory.
func (p *program) printFate(r *coreRun, l *hunt.FateLine) error {
	s, failed := r.single, r.out
	var text strings.Builder
	text.WriteString(l.Text())
	if l.Decision >= 0 {
		fmt.Fprintf(&text, "  %s\n", failed.Watch(l.Step+20))
	}
	var notKept error // The analysis is slow, so print its result even if it cannot be saved.
	if s.Repro != nil && s.Folder != "" && failed.Repeated() {
		l.TraceHash = s.Repro.TraceHash
		page := filepath.Join(s.Folder, hunt.ReportName)
		if notKept = errors.Join(l.Write(s.Folder), writePage(r, page)); notKept == nil {
			fmt.Fprintf(&text, "  added to %s\n", page)
		}
	}
	if p.json {
		return cli.Internal(errors.Join(hunt.WriteLine(p.stdout, l), notKept))
	}
	return cli.Internal(errors.Join(p.print(text.String()), notKept))
}

func (p *program) printFix(f *fate.Fix) error {
	if f.Now > 0 {
		p.code = sim.Safety.ExitCode()
	}
	if p.json {
		return hunt.WriteLine(p.stdout, struct {
			Type string `json:"type"`
			*fate.Fix
		}{"fix", f})
	}
	return p.print(hunt.FixText(f))
}
