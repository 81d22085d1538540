package worker

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"go/ast"
	"go/build"
	"go/token"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
)

// components are the directories whose branches are measured, each with the packages below it. A package belongs to the
// first one that contains it.
var components = []string{"server/multiraft", "server", "internal/journal", "service", "client"}

// unmeasured names the directories within those that hold test tools and examples.
var unmeasured = []string{"servertest", "servicetest", "jobqueue", "testdata", "storagetest", "kvtest", "testkit", "openapitest"}

// measuredPackages returns the directories within the components, relative to the module's root, in sorted order.
func measuredPackages(root string) ([]string, error) { return packagesWithin(root, components) }

// packagesWithin is like measuredPackages, for any components.
func packagesWithin(root string, components []string) (dirs []string, err error) {
	for _, component := range components {
		err := fs.WalkDir(os.DirFS(root), component, func(dir string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil || !entry.IsDir():
				return err
			case slices.Contains(unmeasured, entry.Name()):
				return fs.SkipDir
			}
			dirs = append(dirs, dir)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs), nil
}

// testsForError reports whether a condition contains "err != nil". It has no types, so it goes by the names of variables
// and fields.
func testsForError(condition ast.Expr) bool {
	e, ok := ast.Unparen(condition).(*ast.BinaryExpr)
	if !ok {
		return false
	}
	if e.Op == token.LAND || e.Op == token.LOR {
		return testsForError(e.X) || testsForError(e.Y)
	}

	name := nameOf(e.X)
	isError := name == "err" || name == "failed" || strings.HasSuffix(name, "Err")
	return e.Op == token.NEQ && isError && nameOf(e.Y) == "nil"
}

func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// A branchID is the flag of a branch: its file, and its number in that.
type branchID struct {
	file   string
	number int
}

// takenBranches returns the branches in an engine.Result.Coverage.
func takenBranches(coverage string) iter.Seq[branchID] {
	return func(yield func(branchID) bool) {
		for word := range strings.FieldsSeq(coverage) {
			file, text, _ := strings.Cut(word, "=")
			bitmap, _ := hex.DecodeString(text) // the worker has encoded it
			for i := range 8 * len(bitmap) {
				if bitmap[i/8]&(1<<(i%8)) != 0 && !yield(branchID{file, i}) {
					return
				}
			}
		}
	}
}

// ErrorBranches measures which of the components' branches on "err != nil" a hunt takes. The zero value is ready for use,
// and it is safe for concurrent use.
type ErrorBranches struct {
	mu    sync.Mutex
	taken map[branchID]bool
}

// Note records the coverage of a run.
func (e *ErrorBranches) Note(run *runner.Run) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.taken == nil {
		e.taken = map[branchID]bool{}
	}
	for id := range takenBranches(run.Coverage) {
		e.taken[id] = true
	}
}

type tally struct{ taken, all int }

func (t tally) String() string {
	return fmt.Sprintf("%5.1f %%  %d of %d", 100*float64(t.taken)/float64(max(t.all, 1)), t.taken, t.all)
}

// Report writes the branches that no run has taken, and the share of the others. It reads the source that Build has used.
func (e *ErrorBranches) Report(ctx context.Context, w io.Writer) error {
	root, err := sourceDir(ctx)
	if err != nil {
		return err
	}
	dirs, err := measuredPackages(root)
	if err != nil {
		return err
	}

	var text, byPackage strings.Builder
	text.WriteString("error branches never taken:\n")
	byComponent := map[string]tally{}
	var total tally
	for _, dir := range dirs {
		t, err := e.reportPackage(&text, root, dir)
		if err != nil {
			return err
		}
		if t.all == 0 {
			continue
		}

		fmt.Fprintf(&byPackage, "  %-32s %v\n", dir, t)
		component := components[slices.IndexFunc(components, func(c string) bool { return strings.HasPrefix(dir+"/", c+"/") })]
		byComponent[component] = byComponent[component].plus(t)
		total = total.plus(t)
	}

	fmt.Fprintf(&text, "error branches taken, by package:\n%serror branches taken, with internal packages:\n", &byPackage)
	for _, component := range components {
		fmt.Fprintf(&text, "  %-32s %v\n", component, byComponent[component])
	}
	_, err = fmt.Fprintf(w, "%s  %-32s %v\n", &text, "all", total)
	return err
}

func (t tally) plus(other tally) tally { return tally{t.taken + other.taken, t.all + other.all} }

// reportPackage counts the error branches in the files of a package that this platform builds, and lists the missed ones.
func (e *ErrorBranches) reportPackage(missed *strings.Builder, root, dir string) (t tally, err error) {
	files, err := os.ReadDir(filepath.Join(root, dir))
	if err != nil {
		return t, err
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	for _, file := range files {
		name := path.Join(dir, file.Name())
		built, _ := build.Default.MatchFile(filepath.Join(root, dir), file.Name()) // it fails for a directory
		if !built || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return t, err
		}
		_, sites, err := rewrite(name, source, nil, "taken")
		if err != nil {
			return t, err
		}

		for number, site := range sites {
			if !site.onError {
				continue
			}
			t.all++
			if e.taken[branchID{name, number}] {
				t.taken++
				continue
			}
			before := source[:site.offset]
			line := before[bytes.LastIndexByte(before, '\n')+1:]
			fmt.Fprintf(missed, "  %s:%d: %s\n", name, 1+bytes.Count(before, []byte("\n")), bytes.TrimSpace(line))
		}
	}
	return t, nil
}
