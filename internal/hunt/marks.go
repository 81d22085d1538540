package hunt

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/check"
)

// MarkLine is one line of output from simrun marks. It explains a coverage mark: a situation that testing should reach.
type MarkLine struct {
	Type  string `json:"type"`  // "mark"
	Name  string `json:"name"`  // the mark's name
	About string `json:"about"` // the situation that the mark stands for
}

// Marks returns the coverage marks with the given names, or all marks if there are no names.
func Marks(names ...string) ([]MarkLine, error) {
	if len(names) == 0 {
		names = check.MarkNames[:]
	}
	var lines []MarkLine
	for _, name := range names {
		m, ok := check.MarkNamed(name)
		if !ok {
			return nil, fmt.Errorf("there is no mark %q", name)
		}
		lines = append(lines, markLine(m))
	}
	return lines, nil
}

func markLine(m check.Mark) MarkLine { return MarkLine{"mark", m.String(), m.About()} }

// WriteMarkLines writes the lines as text.
func WriteMarkLines(w io.Writer, lines []MarkLine) error {
	_, err := io.WriteString(w, markText(lines))
	return err
}

func markText(lines []MarkLine) string {
	width := 0
	for _, l := range lines {
		width = max(width, len(l.Name))
	}
	var b strings.Builder
	for _, l := range lines {
		fmt.Fprintf(&b, "%-*s  %s\n", width, l.Name, l.About)
	}
	return b.String()
}

// rareMarksMax is how many marks summary.txt lists.
const rareMarksMax = 12

// rareMarks returns the marks that a run reached least often, which best distinguish it from other runs.
func rareMarks(reached *check.Marks) []MarkLine {
	var marks []check.Mark
	for m := range check.MarkCount {
		if reached[m] > 0 {
			marks = append(marks, m)
		}
	}
	slices.SortStableFunc(marks, func(a, b check.Mark) int { return int(reached[a]) - int(reached[b]) })
	var lines []MarkLine
	for _, m := range marks[:min(len(marks), rareMarksMax)] {
		lines = append(lines, markLine(m))
	}
	return lines
}
