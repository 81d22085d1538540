package bugbank

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table collects the results of hunts, one row per bug. If a bug was hunted with and without a focus, its row has both.
type Table struct {
	bases []uint64
	rows  []tableRow
}

type tableRow struct {
	row     *Bug
	finds   []*Detection // without a focus, unless all hunts had one
	focused []*Detection // with one, if there are others
	small   *Small       // nil: no run of it was shrunk
}

// Add adds the results for one bug: one per first seed, or two if it was hunted with and without a focus.
func (t *Table) Add(r *Bug, finds []*Detection) {
	row := tableRow{row: r}
	for _, f := range finds {
		if f.Focus == "" {
			row.finds = append(row.finds, f)
		} else {
			row.focused = append(row.focused, f)
		}
	}
	if len(row.finds) == 0 {
		row.finds, row.focused = row.focused, nil
	}
	t.rows = append(t.rows, row)
}

// ReadTable builds a table from detections written as JSON lines. If several have the same bug, first seed and focus,
// it uses the last.
func ReadTable(b *Bank, lines io.Reader) (*Table, error) {
	finds := map[string][]*Detection{}
	var bases []uint64
	for dec := json.NewDecoder(lines); ; {
		f := &Detection{}
		if err := dec.Decode(f); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if _, err := b.Bug(f.Bug); err != nil {
			return nil, err
		}
		finds[f.Bug] = append(slices.DeleteFunc(finds[f.Bug], func(g *Detection) bool { return g.Base == f.Base && g.Focus == f.Focus }), f)
		if !slices.Contains(bases, f.Base) {
			bases = append(bases, f.Base)
		}
	}
	slices.Sort(bases)
	t := &Table{bases: bases}
	for _, r := range b.Bugs {
		if f := finds[r.ID]; len(f) > 0 {
			slices.SortFunc(f, func(x, y *Detection) int { return cmp.Compare(x.Base, y.Base) })
			t.Add(r, f)
		}
	}
	return t, nil
}

// ReadSmall adds the sizes of shrunk runs, written as JSON lines, to the rows that the table has.
func (t *Table) ReadSmall(lines io.Reader) error {
	dec := json.NewDecoder(lines)
	dec.DisallowUnknownFields() // Otherwise a detection would decode as a run without decisions.
	for {
		s := &Small{}
		if err := dec.Decode(s); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if i := slices.IndexFunc(t.rows, func(r tableRow) bool { return r.row.ID == s.Bug }); i >= 0 {
			t.rows[i].small = s
		}
	}
}

// WriteKnown writes one line for each bug that was hunted without a focus: its ID, the number of hunts that found it,
// and the total number of seeds in its hunts.
func (t *Table) WriteKnown(w io.Writer) error {
	var b strings.Builder
	for i := range t.rows {
		r := &t.rows[i]
		finds, seeds := 0, uint64(0)
		for _, f := range r.finds {
			if f.Focus != "" {
				break
			}
			seeds += f.Seeds
			if f.Found {
				finds++
			}
		}
		if seeds > 0 && !r.row.Control() {
			fmt.Fprintln(&b, r.row.ID, finds, seeds)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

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

// percentile returns the hunt at that percentile of the cost, or nil if there are no hunts. A hunt that did not find
// the bug ranks as more costly than all that did.
func (m measure) percentile(hunts []*Detection, percent int) *Detection {
	if len(hunts) == 0 {
		return nil
	}
	return slices.SortedStableFunc(slices.Values(hunts), func(a, b *Detection) int {
		if a.Found != b.Found {
			if a.Found {
				return -1
			}
			return 1
		}
		return cmp.Compare(m.of(a), m.of(b))
	})[len(hunts)*percent/100]
}

// text returns a percentile, with ">" if the bug was not found within it.
func (m measure) text(hunts []*Detection, percent int) string {
	f, more := m.percentile(hunts, percent), ""
	if f == nil {
		return "-"
	}
	if !f.Found {
		more = ">"
	}
	return fmt.Sprintf("%s%.*f", more, m.decimals, m.of(f))
}

// cells returns the four cells that the page has for some hunts.
func cells(hunts []*Detection) string {
	if len(hunts) == 0 {
		return "- | - | - | -"
	}
	text := foundIn(hunts)
	for _, m := range []measure{inSeeds, inDeliveries, inCPUSeconds} {
		text += " | " + m.text(hunts, 50)
		if len(hunts) > 1 {
			text += ", " + m.text(hunts, 90)
		}
	}
	return text
}

// Write writes the table as text: for each bug, the median cost of finding it, and how often each check fired.
func (t *Table) Write(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "bug\tlayer\tdifficulty\tfound\tseeds (median)\tCPU s (median)\tdeliveries (median)\tcheck")
	for i := range t.rows {
		r := &t.rows[i]
		seeds, cpu, deliveries := inSeeds.text(r.finds, 50), inCPUSeconds.text(r.finds, 50), inDeliveries.text(r.finds, 50)
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			r.row.ID, r.row.Layer, r.row.Difficulty, foundIn(r.finds), seeds, cpu, deliveries, r.checks())
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	return t.writeFailsWithoutBug(w, "  %s  (%s)\n")
}

// failsWithoutBug returns the seeds that fail without the bug too, in order, and each only
// once for each focus.
func (t *Table) failsWithoutBug() []Failure {
	var all []Failure
	for i := range t.rows {
		for _, f := range slices.Concat(t.rows[i].finds, t.rows[i].focused) {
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
func (t *Table) writeFailsWithoutBug(w io.Writer, line string) error {
	var b strings.Builder
	for i, f := range t.failsWithoutBug() {
		if i == 0 {
			b.WriteString("\nThese seeds fail without the bug too, and count for no bug:\n\n")
		}
		fmt.Fprintf(&b, line, f.Repeat, f.Check)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// WriteMarkdown writes the table as a page, layer by layer, in the order of the manifest.
// The controls, in which nothing must be found, come last.
func (t *Table) WriteMarkdown(w io.Writer) error {
	var b strings.Builder
	shown := t.columns()
	b.WriteString(pageHeading(t.bases, shown))
	var layers []string
	bugs, found, hard, hardFound := 0, 0, 0, 0
	for i := range t.rows {
		r := &t.rows[i]
		if layer := r.section(); !slices.Contains(layers, layer) {
			layers = append(layers, layer)
		}
		if r.row.Control() {
			continue
		}
		mostly := 0
		if m := inSeeds.percentile(r.finds, 50); m != nil && m.Found {
			mostly = 1
		}
		bugs, found = bugs+1, found+mostly
		if strings.HasPrefix(r.row.Difficulty, "hard") {
			hard, hardFound = hard+1, hardFound+mostly
		}
	}
	total := "Bugs found by most of their unfocused hunts"
	if len(t.bases) == 1 {
		total = "Bugs found without a focus"
	}
	fmt.Fprintf(&b, "%s: %d of %d, including %d of the %d hard ones.\n", total, found, bugs, hardFound, hard)
	_ = t.writeFailsWithoutBug(&b, "- `%s` (%s)\n") // a strings.Builder never fails
	b.WriteString(layersHeading)
	b.WriteString(layerTable(t.took()))
	slices.SortStableFunc(layers, func(x, y string) int { return cmp.Compare(order(x), order(y)) })
	for _, layer := range layers {
		fmt.Fprintf(&b, "\n## %s\n\n", layer)
		b.WriteString(shown.heading())
		for i := range t.rows {
			if r := &t.rows[i]; r.section() == layer {
				b.WriteString(shown.line(r))
			}
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// columns says which of the optional columns a page has.
type columns struct{ focused, shrunk bool }

// columns returns the optional columns for which some row has a result.
func (t *Table) columns() columns {
	return columns{
		focused: slices.ContainsFunc(t.rows, func(r tableRow) bool { return len(r.focused) > 0 }),
		shrunk:  slices.ContainsFunc(t.rows, func(r tableRow) bool { return r.small != nil }),
	}
}

func (c columns) heading() string {
	names := "| bug | difficulty | found | seeds | deliveries | CPU s | check | focus |"
	if c.focused {
		names += " found | seeds | deliveries | CPU s |"
	}
	if c.shrunk {
		names += " shrunk |"
	}
	return names + "\n|" + strings.Repeat("---|", strings.Count(names, "|")-1) + "\n"
}

func (c columns) line(r *tableRow) string {
	all := []string{r.row.ID, r.row.Difficulty, cells(r.finds), r.checks(), r.row.Needs}
	if c.focused {
		all = append(all, cells(r.focused))
	}
	if c.shrunk {
		all = append(all, r.shrunk())
	}
	return "| " + strings.Join(all, " | ") + " |\n"
}

// pageHeading returns the title and the legend of the page.
func pageHeading(firstSeeds []uint64, shown columns) string {
	hunts := "Each bug was hunted once from each of these first seeds: " + list(firstSeeds) + "."
	costs := "Seeds, message deliveries and CPU seconds are given as the median and the 90th percentile."
	if len(firstSeeds) == 1 {
		hunts = "Each bug was hunted once, from seed " + list(firstSeeds) + "."
		costs = "Seeds, message deliveries and CPU seconds are the cost of that hunt."
	}

	legend := []string{
		`"found" is the number of hunts that found the bug, out of all hunts.`,
		costs,
		`">" marks a hunt that gave up. Such a hunt ranks as longer than all others.`,
		`"check" lists the checks that fired first.`,
		`"focus" lists the features that the bug needs.`,
	}
	if shown.focused {
		legend = append(legend, "The columns to its left show hunts without that focus, and those to its right hunts with it.")
	}
	if shown.shrunk {
		legend = append(legend, `"shrunk" is the size of one failing run after shrinking: the decisions that matter, and the steps.`)
	}
	return "# Bug bank: the cost of finding each bug\n\n" + hunts + method + "\n\n- " + strings.Join(legend, "\n- ") + "\n\n"
}

const method = "\n[Reliability](reliability.md#the-bug-bank) gives the command and the method."

const layersHeading = "\n## By layer\n\nMedians over the bugs of each layer, and the bug that took the most seeds.\n\n"

// took is the median hunt of one bug.
type took struct {
	layer, row string
	always     bool // found from every first seed
	found      bool // from most of them
	seeds      uint64
	cpuSeconds float64
}

// took returns the median hunts of the bugs in the table.
func (t *Table) took() []took {
	var all []took
	for i := range t.rows {
		r := &t.rows[i]
		m := inSeeds.percentile(r.finds, 50)
		if r.row.Control() || m == nil {
			continue
		}
		tenths := inCPUSeconds.of(inCPUSeconds.percentile(r.finds, 50)) // rounded as on the page, so that its order agrees with its numbers
		all = append(all, took{r.row.Layer, r.row.ID, !slices.ContainsFunc(r.finds, func(f *Detection) bool { return !f.Found }), m.Found, m.Seeds, tenths})
	}
	return all
}

// compare orders rows by how hard they are to find.
func (a *took) compare(b *took) int {
	if a.found != b.found {
		if a.found {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(a.seeds, b.seeds), cmp.Compare(a.cpuSeconds, b.cpuSeconds))
}

// text formats the seeds and the CPU seconds, with ">" if the bug was not found
// within them.
func (a *took) text() (seeds, cpu string) {
	more := ""
	if !a.found {
		more = ">"
	}
	return fmt.Sprintf("%s%d", more, a.seeds), fmt.Sprintf("%s%.1f", more, a.cpuSeconds)
}

// layerTable returns a table with one line per layer. The median of an even number of rows
// is the later one of the two in the middle, as for hunts.
func layerTable(rows []took) string {
	var layers []string
	byLayer := map[string][]took{}
	for _, r := range rows {
		if byLayer[r.layer] == nil {
			layers = append(layers, r.layer)
		}
		byLayer[r.layer] = append(byLayer[r.layer], r)
	}
	var b strings.Builder
	b.WriteString("| layer | bugs | found by every hunt | median seeds | median CPU s | hardest: seeds, CPU s |\n|---|---|---|---|---|---|\n")
	for _, layer := range layers {
		of := byLayer[layer]
		always := 0
		for i := range of {
			if of[i].always {
				always++
			}
		}
		slices.SortStableFunc(of, func(x, y took) int { return cmp.Compare(x.cpuSeconds, y.cpuSeconds) })
		_, cpu := of[len(of)/2].text()
		slices.SortStableFunc(of, func(x, y took) int { return x.compare(&y) })
		seeds, _ := of[len(of)/2].text()
		hardest := &of[len(of)-1]
		most, longest := hardest.text()
		fmt.Fprintf(&b, "| %s | %d | %d | %s | %s | %s: %s, %s |\n", layer, len(of), always, seeds, cpu, hardest.row, most, longest)
	}
	return b.String()
}

func (r *tableRow) shrunk() string {
	if r.small == nil {
		return "-"
	}
	return fmt.Sprintf("%d, %d", r.small.Decisions, r.small.Steps)
}

const controls = "controls"

// section returns the heading under which the row is listed.
func (r *tableRow) section() string {
	if r.row.Control() {
		return controls
	}
	return r.row.Layer
}

func order(section string) int {
	if section == controls {
		return 1
	}
	return 0
}

// list formats numbers like "1, 2 and 3".
func list(numbers []uint64) string {
	var b strings.Builder
	for i, n := range numbers {
		switch {
		case i == 0:
		case i == len(numbers)-1:
			b.WriteString(" and ")
		default:
			b.WriteString(", ")
		}
		fmt.Fprint(&b, n)
	}
	return b.String()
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
