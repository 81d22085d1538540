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

// ablations are what Ablate leaves out, one after the other, as words of sim.Features.
var ablations = []struct{ without, about string }{
	{"few", "the choice of a few kinds of fault for each run: all runs have all of them"},
	{"duplicate", "packets that arrive twice"},
	{"reorder", "packets that others overtake, or that come much too late"},
	{"loss", "lost packets, and cut connections of clients"},
	{"partition,-one-way", "partitions"},
	{"crash", "processes that end"},
	{"power", "power losses"},
	{"clock", "clocks that are wrong"},
	{"pause", "processes that stand still"},
	{"devices", "slow disks and state machines"},
	{"errors,-damage", "disks that fail, are full, or lose what they had"},
	{"snapshots", "snapshots"},
	{"members", "changes of members"},
	{"transfer", "leadership that is transferred"},
}

// Ablation says which bugs a hunt without a focus still finds when something is left out.
type Ablation struct {
	// rare are the rows that such a hunt does not find in time with everything in: they say nothing here.
	rare  []string
	found []string
	// missed has the rows that were not found, for each of ablations.
	missed [][]string
	cpu    float64 // seconds for each hunt
}

// Ablate hunts each row without a focus and then, from the seed that it has found, once for each of ablations. o.CPU bounds each of these
// hunts, and each is called with the result, if it is not nil. Programs are built in dir.
func Ablate(ctx context.Context, rows []*Bug, dir string, o HuntOptions, each func(*Detection)) (*Ablation, error) {
	unmutated, err := BuildUnmutated(ctx, rows[0].root, dir)
	if err != nil {
		return nil, err
	}
	o.Jobs = 1
	a := &Ablation{missed: make([][]string, len(ablations)), cpu: o.CPU.Seconds()}
	type hunted struct {
		finds []*Detection // with everything in first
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
	o.Base = f.Seed // the next seed that finds it is often the same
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
	b.WriteString("# What each kind of fault is good for\n\n")
	fmt.Fprintf(&b, "%d bugs of the bank are found by a plain hunt, without `--focus`, within %.0f seconds of CPU. ", len(a.found), a.cpu)
	b.WriteString("These are the bugs that it then misses\nwhen something is left out, with as much time again from the seed that found them.\n\n")
	b.WriteString("| without | `--focus` | found | missed |\n|---|---|---|---|\n")
	for i := range ablations {
		missed := strings.Join(a.missed[i], " ")
		if missed == "" {
			missed = "none"
		}
		fmt.Fprintf(&b, "| %s | `-%s` | %d | %s |\n", ablations[i].about, ablations[i].without, len(a.found)-len(a.missed[i]), missed)
	}
	if len(a.rare) > 0 {
		fmt.Fprintf(&b, "\nThe plain hunt needs longer for %d others, which say nothing here: %s.\n", len(a.rare), strings.Join(a.rare, " "))
	}
	b.WriteString("\nA bug whose runs are rare may be missed by chance, and is then missed in unrelated lines too. `make ablation` makes this page.\n")
	_, err := io.WriteString(w, b.String())
	return err
}
