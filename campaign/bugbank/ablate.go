package bugbank

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/seaworthy-raft/seaworthy/campaign/pool"
)

// ablations lists the features that Ablate removes, one at a time, as words of sim.Features.
var ablations = []struct{ without, about string }{
	{"few", "swarm testing: every run has all kinds of fault instead of a random few"},
	{"duplicate", "duplicated packets"},
	{"reorder", "reordered and long-delayed packets"},
	{"loss", "lost packets and dropped client connections"},
	{"partition,-one-way", "partitions"},
	{"crash", "process crashes"},
	{"power", "power losses"},
	{"clock", "clock faults"},
	{"pause", "process pauses"},
	{"devices", "slow disks and state machines"},
	{"errors,-damage", "disk errors, full disks and corruption"},
	{"snapshots", "snapshots"},
	{"members", "membership changes"},
	{"transfer", "leadership transfers"},
}

// Ablation records which bugs an unfocused hunt still finds when one feature is removed.
type Ablation struct {
	// rare lists the bugs that the hunt does not find in time even with all features. They are excluded from the table.
	rare  []string
	found []string
	// missed lists the bugs that were not found, for each element of ablations.
	missed [][]string
	cpu    float64 // seconds for each hunt
}

// Ablate hunts each bug without a focus. It then hunts the bug again with each feature removed in turn, starting at the
// seed that found it. o.CPU bounds every one of these hunts. The function each, if not nil, receives their results.
// Programs are built in dir.
func Ablate(ctx context.Context, rows []*Bug, dir string, o HuntOptions, each func(*Detection)) (*Ablation, error) {
	unmutated, err := BuildUnmutated(ctx, rows[0].root, dir)
	if err != nil {
		return nil, err
	}
	o.Jobs = 1
	a := &Ablation{missed: make([][]string, len(ablations)), cpu: o.CPU.Seconds()}
	type hunted struct {
		finds []*Detection // the hunt with all features comes first
		err   error
	}
	pool.Run(ctx, pool.Options{Jobs: uint64(len(rows))}, func(n uint64) (h hunted) {
		h.finds, h.err = ablateRow(ctx, rows[n], dir, unmutated, o)
		return h
	}, func(n uint64, h hunted) (more bool) {
		if err = errors.Join(err, h.err); h.err != nil {
			return true
		}
		for _, f := range h.finds {
			if each != nil {
				each(f)
			}
		}
		if !h.finds[0].Found {
			a.rare = append(a.rare, rows[n].ID)
			return true
		}
		a.found = append(a.found, rows[n].ID)
		for i, f := range h.finds[1:] {
			if !f.Found {
				a.missed[i] = append(a.missed[i], rows[n].ID)
			}
		}
		return true
	})
	return a, errors.Join(err, ctx.Err())
}

func ablateRow(ctx context.Context, r *Bug, dir, unmutated string, o HuntOptions) (finds []*Detection, err error) {
	program, err := r.Build(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.Remove(program) }()
	f, err := r.Hunt(ctx, program, unmutated, o)
	if err != nil || !f.Found {
		return []*Detection{f}, err
	}
	finds = append(finds, f)
	o.Base = f.Seed // The same seed often finds the bug again.
	for i := range ablations {
		o.Without = ablations[i].without
		f, err := r.Hunt(ctx, program, unmutated, o)
		if err != nil {
			return nil, err
		}
		finds = append(finds, f)
	}
	return finds, nil
}

// WriteMarkdown writes the result as a page.
func (a *Ablation) WriteMarkdown(w io.Writer) error {
	var b strings.Builder
	b.WriteString("# Ablation: which faults find which bugs\n\n")
	fmt.Fprintf(&b, "A hunt without `--focus` finds %d of the bank's bugs within %.0f CPU seconds each.\n", len(a.found), a.cpu)
	b.WriteString("Each row removes one feature and repeats those hunts with the same budget, starting at the seed that found the bug.\n\n")
	b.WriteString("| without | `--focus` | found | missed |\n|---|---|---|---|\n")
	for i := range ablations {
		missed := strings.Join(a.missed[i], " ")
		if missed == "" {
			missed = "none"
		}
		fmt.Fprintf(&b, "| %s | `-%s` | %d | %s |\n", ablations[i].about, ablations[i].without, len(a.found)-len(a.missed[i]), missed)
	}
	if len(a.rare) > 0 {
		fmt.Fprintf(&b, "\nThe table excludes %d bugs that take longer to find even with all features: %s.\n", len(a.rare), strings.Join(a.rare, " "))
	}
	b.WriteString("\nA bug that few seeds expose may be missed by chance, so it can also appear in unrelated rows. `bugbank ablate` generates this page.\n")
	_, err := io.WriteString(w, b.String())
	return err
}
