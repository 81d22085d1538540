package mutation

import (
	"bufio"
	"io"
	"path"
	"strings"
)

// Reason explains why some mutants are equivalent.
type Reason struct {
	// Place is a file or a directory, Function is a function in it, and Text is a condition. An empty Function or Text
	// matches all.
	Place, Function, Text string
	// Negated is set if the reason is about the negation of that condition, instead of its other mutants.
	Negated bool
}

// Excuses reports whether the reason applies to the mutant at p. That a comparison's bound does not matter says nothing about
// its negation.
func (r *Reason) Excuses(p *Place) bool {
	inPlace := p.File == r.Place || path.Dir(p.File) == r.Place
	inFunction := r.Function == "" || r.Function == p.Function
	sameText := r.Text == "" || r.Text == p.Text
	return inPlace && inFunction && sameText && r.Negated == (p.Change == ConditionNegated)
}

// ReadReasons reads reasons from the tables of a Markdown file. It uses the rows that begin with backquoted locations,
// each of the form "core/read.go handleRead: p != nil". "not " before the condition sets Negated.
func ReadReasons(in io.Reader) ([]Reason, error) {
	var all []Reason
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		row, ok := strings.CutPrefix(lines.Text(), "| `")
		if !ok {
			continue
		}
		where, _, _ := strings.Cut(row, "` | ")
		for _, where := range strings.Split(where, "`, `") {
			var r Reason
			where, r.Text, _ = strings.Cut(strings.ReplaceAll(where, `\|`, "|"), ": ")
			r.Text, r.Negated = strings.CutPrefix(r.Text, "not ")
			r.Place, r.Function, _ = strings.Cut(where, " ")
			all = append(all, r)
		}
	}
	return all, lines.Err()
}
