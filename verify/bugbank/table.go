package bugbank

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table collects the results of hunts, one row per bug.
type Table struct{ rows []tableRow }

type tableRow struct {
	row   *Bug
	finds []*Detection
}

// Add adds the results for one bug, one per first seed. There must be at least one.
func (t *Table) Add(r *Bug, finds []*Detection) { t.rows = append(t.rows, tableRow{r, finds}) }

// foundIn says in how many of the hunts the bug was found, such as "3/5".
func foundIn(hunts []*Detection) string {
	n := 0
	for _, f := range hunts {
		if f.Found {
			n++
		}
	}
	return fmt.Sprintf("%d/%d", n, len(hunts))
}

// measure is one cost of a hunt, with the number of decimals to show.
type measure struct {
	of       func(*Detection) float64
	decimals int
}

var (
	inSeeds      = measure{func(f *Detection) float64 { return float64(f.Seeds) }, 0}
	inDeliveries = measure{func(f *Detection) float64 { return float64(f.Deliveries) }, 0}
	inCPUSeconds = measure{func(f *Detection) float64 { return math.Round(f.CPUSeconds*10) / 10 }, 1}
)

// median formats the median cost of the hunts, with ">" if the bug was not found within it. A hunt that did not find the
// bug ranks as more costly than all that did.
func (m measure) median(hunts []*Detection) string {
	sorted := slices.SortedStableFunc(slices.Values(hunts), func(a, b *Detection) int {
		if a.Found != b.Found {
			if a.Found {
				return -1
			}
			return 1
		}
		return cmp.Compare(m.of(a), m.of(b))
	})

	f := sorted[len(sorted)/2]
	more := ""
	if !f.Found {
		more = ">"
	}
	return fmt.Sprintf("%s%.*f", more, m.decimals, m.of(f))
}

// Write writes the table as text: for each bug, the median cost of finding it, and how often each check fired.
func (t *Table) Write(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "bug\tlayer\tdifficulty\tfound\tseeds (median)\tCPU s (median)\tdeliveries (median)\tcheck")
	for i := range t.rows {
		r := &t.rows[i]
		seeds, cpu, deliveries := inSeeds.median(r.finds), inCPUSeconds.median(r.finds), inDeliveries.median(r.finds)
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			r.row.ID, r.row.Layer, r.row.Difficulty, foundIn(r.finds), seeds, cpu, deliveries, r.checks())
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	return t.writeFailsWithoutBug(w)
}

// failsWithoutBug returns the seeds that fail without the bug too, in order, and each only
// once for each focus.
func (t *Table) failsWithoutBug() []Failure {
	var all []Failure
	for i := range t.rows {
		for _, f := range t.rows[i].finds {
			all = append(all, f.FailsWithoutBug...)
		}
	}
	slices.SortFunc(all, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Seed, b.Seed), cmp.Compare(a.Repeat, b.Repeat))
	})
	return slices.Compact(all)
}

// writeFailsWithoutBug lists these seeds, if there are any, each with the command that
// repeats it and the check that fired.
func (t *Table) writeFailsWithoutBug(w io.Writer) error {
	var b strings.Builder
	for i, f := range t.failsWithoutBug() {
		if i == 0 {
			b.WriteString("\nThese seeds fail without the bug too, and count for no bug:\n\n")
		}
		fmt.Fprintf(&b, "  %s  (%s)\n", f.Repeat, f.Check)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// checks lists the checks that fired, the most frequent first, and marks those that the
// manifest does not expect.
func (r *tableRow) checks() string {
	count := map[Check]int{}
	var order []Check
	for _, f := range r.finds {
		if f.Found {
			if count[f.Check] == 0 {
				order = append(order, f.Check)
			}
			count[f.Check]++
		}
	}
	slices.SortStableFunc(order, func(a, b Check) int { return cmp.Compare(count[b], count[a]) })
	var parts []string
	for _, c := range order {
		text := c.String()
		if count[c] > 1 {
			text += fmt.Sprintf(" x%d", count[c])
		}
		if !r.row.Expected(c) {
			text += " (not expected)"
		}
		parts = append(parts, text)
	}
	if len(parts) == 0 {
		return "-"
	}
	return strings.Join(parts, ", ")
}
