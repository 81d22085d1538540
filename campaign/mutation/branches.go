package mutation

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/campaign/mutation/mutant"
)

// Seen is the coverage of a program: which places it reached.
type Seen []byte

// Hunt runs seeds in program, a simrun made by Build, and returns their coverage. It returns an error if any seed
// fails.
func (s *Source) Hunt(ctx context.Context, program string, base, seeds uint64) (Seen, error) {
	name := filepath.Join(s.dir, "seen")
	if err := os.RemoveAll(name); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, "hunt", "--shard", "none", "--shrink", "0",
		"--base", fmt.Sprint(base), "--seeds", fmt.Sprint(seeds), "--out", filepath.Join(s.dir, "failing"))
	cmd.Env = append(os.Environ(), mutant.Seen+"="+name)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("hunt without a mutant: %w\n%s", err, out)
	}
	return os.ReadFile(name)
}

func (s Seen) reached(p *Place) bool { return s[2*p.number] != 0 || s[2*p.number+1] != 0 }

// Branch is one case of a switch, or one outcome of a condition.
type Branch struct {
	*Place
	// Outcome is the value of the condition on this branch. For a case it is true.
	Outcome bool
	Taken   bool
}

// Never describes the branch as not taken, such as "never true".
func (b *Branch) Never() string {
	switch {
	case b.Change == "":
		return "never taken"
	case b.Outcome:
		return "never true"
	}
	return "never false"
}

// Branches lists all branches, by file and line.
func (s *Source) Branches(seen Seen) []Branch {
	var all []Branch
	for i := range s.Places {
		p := &s.Places[i]
		switch p.Change {
		case "":
			all = append(all, Branch{p, true, seen[2*p.number] != 0})
		case ConditionNegated:
			all = append(all, Branch{p, true, seen[2*p.number+1] != 0}, Branch{p, false, seen[2*p.number] != 0})
		}
	}
	return all
}

// Reason explains why a hunt never takes some branches, or why some mutants are equivalent.
type Reason struct {
	// Place is a file or a directory, Function is a function in it, and Text is a condition. An empty Function or Text
	// matches all.
	Place, Function, Text string
	Why                   string
	// Negated is set if the reason is about the negation of that condition, instead of its other mutants.
	Negated bool
}

// Covers reports whether the reason applies to the branch.
func (r *Reason) Covers(b *Branch) bool {
	return (b.File == r.Place || path.Dir(b.File) == r.Place) && (r.Function == "" || r.Function == b.Function) && (r.Text == "" || r.Text == b.Text)
}

// Excuses reports whether the reason applies to the mutant at p. That a comparison's bound does not matter says nothing about
// its negation.
func (r *Reason) Excuses(p *Place) bool {
	return r.Covers(&Branch{Place: p}) && r.Negated == (p.Change == ConditionNegated)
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
		where, why, _ := strings.Cut(row, "` | ")
		for _, where := range strings.Split(where, "`, `") {
			r := Reason{Why: strings.TrimSuffix(why, " |")}
			where, r.Text, _ = strings.Cut(strings.ReplaceAll(where, `\|`, "|"), ": ")
			r.Text, r.Negated = strings.CutPrefix(r.Text, "not ")
			r.Place, r.Function, _ = strings.Cut(where, " ")
			all = append(all, r)
		}
	}
	return all, lines.Err()
}

// Share is the branch coverage of one package: Of out of All branches were taken.
type Share struct {
	Room    string // the package's directory, or "all" for the total
	Of, All int
}

// Taken returns the coverage of each package, followed by the total.
func Taken(all []Branch) []Share {
	var shares []Share
	total := Share{Room: "all"}
	for _, b := range all {
		pkg := path.Dir(b.File)
		i := slices.IndexFunc(shares, func(s Share) bool { return s.Room == pkg })
		if i < 0 {
			i = len(shares)
			shares = append(shares, Share{Room: pkg})
		}
		for _, s := range []*Share{&shares[i], &total} {
			s.All++
			if b.Taken {
				s.Of++
			}
		}
	}
	return append(shares, total)
}
