// Package report has the statistics and the tables that the benchmarks share.
package report

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
)

// None fills the cell of a figure that was not measured.
const None = "–"

// Median returns the median of values, which must not be empty.
func Median[T ~int64 | ~float64](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
}

// Each returns one figure of each round.
func Each[Round, T any](rounds []Round, figure func(Round) T) []T {
	values := make([]T, len(rounds))
	for i, r := range rounds {
		values[i] = figure(r)
	}
	return values
}

// Ratio divides ours by theirs round by round, and formats the median and the range, such as "2.48 (2.31–2.60)". It
// skips the rounds in which either figure is zero, which means that the measurement is missing.
func Ratio(ours, theirs []float64) string {
	var ratios []float64
	for i := range min(len(ours), len(theirs)) {
		if ours[i] != 0 && theirs[i] != 0 {
			ratios = append(ratios, ours[i]/theirs[i])
		}
	}

	switch len(ratios) {
	case 0:
		return None
	case 1:
		return fmt.Sprintf("%.2f", ratios[0])
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", Median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// Thousands rounds n to a whole number, and formats it with separators.
func Thousands[T int | int64 | uint64 | float64](n T) string {
	return humanize.Comma(int64(math.Round(float64(n))))
}

// Table holds rows of cells. The first row is the header.
type Table [][]string

// Add appends a row.
func (t *Table) Add(cells ...string) { *t = append(*t, cells) }

// Text formats the table for a terminal.
func (t Table) Text() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range t {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // a Builder does not fail
	return b.String()
}

// Markdown formats the table. The first textColumns are aligned to the left, and the others to the right.
func (t Table) Markdown(textColumns int) string {
	var b strings.Builder
	for i, row := range t {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			fmt.Fprintln(&b, "|"+strings.Repeat("---|", textColumns)+strings.Repeat("--:|", len(row)-textColumns))
		}
	}
	return b.String()
}

// ReplaceTable puts table between the lines "<!-- written by WRITER -->" and "<!-- end -->" of a Markdown file.
func ReplaceTable(path, writer, table string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	begin := "<!-- written by " + writer + " -->\n"
	const end = "<!-- end -->\n"
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s lacks the line %q, or %q after it", path, begin, end)
	}
	return os.WriteFile(path, []byte(before+begin+"\n"+table+"\n"+end+after), 0o644)
}
