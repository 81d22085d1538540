package mutation

import (
	"context"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
)

const example = `package example

import "errors"

type Level uint8

const low, high Level = 0, 9

func Judge(n int, l Level, err error) (string, error) {
	if n < 3 && !(l == high) {
		n++
	}
	switch l {
	case low:
		return "low", err
	case 4:
		return "four", errors.New("four")
	}
	for i := 0; ; i++ {
		if i >= n {
			break
		}
	}
	return "high", nil
}
`

// mutateText mutates a file that imports nothing but the standard library.
func mutateText(t *testing.T, text string) *finder {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "example.go", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	pkg, err := (&types.Config{Importer: importer.ForCompiler(fset, "gc", nil)}).Check("example", fset, []*ast.File{file}, info)
	if err != nil {
		t.Fatal(err)
	}
	f := &finder{name: "example.go", text: []byte(text), fset: fset, info: info, pkg: pkg, file: file, first: 1}
	f.find()
	return f
}

func TestPlaces(t *testing.T) {
	f := mutateText(t, example)
	var got strings.Builder
	for i := range f.places {
		got.WriteString(f.places[i].String() + "\n")
	}
	want := `example.go:10: condition negated: n < 3
example.go:10: comparison shifted by one: n < 3
example.go:10: number changed: 3
example.go:10: condition negated: l == high
example.go:11: statement dropped: n++
example.go:15: error swallowed: err
example.go:17: error swallowed: errors.New("four")
example.go:19: number changed: 0
example.go:20: condition negated: i >= n
example.go:20: comparison shifted by one: i >= n
example.go:21: statement dropped: break
`
	if got.String() != want {
		t.Errorf("places:\n%s\nwant:\n%s", &got, want)
	}
}

func TestConcurrentStatementsHavePlaces(t *testing.T) {
	f := mutateText(t, `package example

func Wait(c chan int, f func()) bool {
	defer f()
	go f()
	c <- cap(c)
	select {
	case c <- len(c):
		f()
	}
	return true
}
`)
	var got []string
	for _, p := range f.places {
		got = append(got, p.Text)
	}
	if want := []string{"defer f()", "go f()", "c <- cap(c)", "f()", "true"}; !slices.Equal(got, want) {
		t.Errorf("the places are %q, want %q", got, want)
	}
}

func TestReasonForABoundDoesNotExcuseTheNegation(t *testing.T) {
	reasons, err := ReadReasons(strings.NewReader("| `p/p.go f: a > b`, `p/p.go f: not a > b` | why |"))
	must(t, err)
	for i, excused := range []Change{ComparisonShifted, ConditionNegated} {
		for _, c := range []Change{ComparisonShifted, ConditionNegated} {
			if reasons[i].Excuses(&Place{File: "p/p.go", Function: "f", Text: "a > b", Change: c}) != (c == excused) {
				t.Errorf("%+v is wrong about %s", reasons[i], c)
			}
		}
	}
}

// The mutated code is valid and does the same as before, unless a mutant is chosen; lines keep their numbers.
func TestMutatedCodeRuns(t *testing.T) {
	testsize.Slow(t)
	f := mutateText(t, example)
	text := string(f.rewrite())
	if a, b := strings.Count(text, "\n"), strings.Count(example, "\n"); a != b {
		t.Errorf("%d lines instead of %d", a, b)
	}
	dir := t.TempDir()
	program := strings.Replace(text, "package example", "package main", 1) + `
func main() { s, err := Judge(2, 4, nil); println(s, err != nil) }
`
	name := filepath.Join(dir, "main.go")
	if err := os.WriteFile(name, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	built := filepath.Join(dir, "example.exe") // Windows needs the extension
	if out, err := exec.Command("go", "build", "-o", built, name).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, program)
	}
	for number, want := range map[string]string{"": "four true\n", "7": "four false\n"} {
		cmd := exec.Command(built)
		cmd.Env = append(os.Environ(), mutant.Active+"="+number)
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
			t.Errorf("mutant %q: %v %q, want %q", number, err, out, want)
		}
	}
}

// All of the code can be instrumented, and a hunt without an active mutant passes and records its coverage.
func TestInstrumentedHunt(t *testing.T) {
	testsize.FullOnly(t)
	ctx := context.Background()
	s, err := Mutate(ctx, "../..", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	program, err := s.Build(ctx, "./cmd/simrun")
	if err != nil {
		t.Fatal(err)
	}
	seen, err := s.Hunt(ctx, program, 1, 5)
	if err != nil {
		t.Fatal(err)
	}
	reached := 0
	for i := range s.Places {
		if seen.reached(&s.Places[i]) {
			reached++
		}
	}
	if reached < len(s.Places)/3 || reached == len(s.Places) {
		t.Errorf("%d of %d places reached by 5 seeds", reached, len(s.Places))
	}
}

// Every location in testdata/mutants.md still exists. A renamed file or function must be renamed there too.
func TestReasonsMatchTheCode(t *testing.T) {
	testsize.Slow(t)
	s, err := Mutate(t.Context(), "../..", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	server, err := newSource(t.Context(), "../..", t.TempDir(), withSubpackages([]string{"server"}), nil)
	if err != nil {
		t.Fatal(err)
	}
	mutants := slices.Concat(s.Places, server.Places)

	text, err := os.ReadFile("../../testdata/mutants.md")
	must(t, err)
	reasons, err := ReadReasons(strings.NewReader(string(text)))
	if err != nil || len(reasons) == 0 {
		t.Fatalf("%d reasons: %v", len(reasons), err)
	}
	for _, r := range reasons {
		if !slices.ContainsFunc(mutants, func(p Place) bool { return r.Excuses(&p) }) {
			t.Errorf("`%s %s: %s` matches nothing in the code", r.Place, r.Function, r.Text)
		}
	}
}

func TestSampleGoesOnBehindWhatIsSkipped(t *testing.T) {
	s := &Source{Places: mutateText(t, example).places}
	if got, want := append(s.Sample(0, 3), s.Sample(3, 1000)...), s.Sample(0, 1000); !slices.Equal(got, want) || len(s.Sample(1000, 1)) != 0 {
		t.Errorf("%v, want %v", got, want)
	}
}
