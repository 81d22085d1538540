package mutation

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
	"github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"
)

// Source is the mutated code: an overlay for the go command. The source tree never changes.
type Source struct {
	Places   []Place
	root     string
	dir      string // for the copies, and for programs
	overlay  string
	replace  map[string]string // the content of the overlay
	packages []goPackage
	selected lines // those that have Places
	// building is held during a build. Concurrent go commands would each compile the packages that they share.
	building sync.Mutex
	numbers  int // those in use; a function with a selected line is instrumented as a whole
}

// goPackage is a package that is mutated or that tests mutants.
type goPackage struct {
	gocmd.Package
	dir string // relative to the root
	of  string // for a suite, the package that it tests; otherwise ""
}

// Mutate finds all places in Packages of the module at root, and writes the overlay into dir.
func Mutate(ctx context.Context, root, dir string) (*Source, error) {
	return newSource(ctx, root, dir, Packages, nil)
}

// newSource mutates the selected lines of the packages that match patterns.
func newSource(ctx context.Context, root, dir string, patterns []string, selected lines) (*Source, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	s := &Source{root: root, dir: dir, replace: map[string]string{}, selected: selected}
	packages, listed, err := s.list(ctx, patterns)
	if err != nil {
		return nil, err
	}
	s.packages = packages
	fset := token.NewFileSet()
	known := gocmd.Importer(fset, listed)
	for i := range s.packages {
		if err := s.mutate(&s.packages[i], fset, known); err != nil {
			return nil, err
		}
	}
	if s.numbers > mutant.NumberMax {
		return nil, fmt.Errorf("%d places, but numbers only up to %d; mutate fewer packages at once", s.numbers, mutant.NumberMax)
	}
	for _, of := range slices.Sorted(maps.Keys(suites)) {
		if !slices.ContainsFunc(packages, func(p goPackage) bool { return p.dir == of }) {
			continue
		}
		suite, _, err := s.list(ctx, suites[of])
		if err != nil {
			return nil, err
		}
		for _, r := range suite {
			r.of = of
			s.packages = append(s.packages, r)
		}
	}
	s.overlay = filepath.Join(dir, "overlay.json")
	return s, bugbank.WriteOverlay(s.overlay, s.replace)
}

// list returns the matching packages, and a listing that includes all their dependencies.
func (s *Source) list(ctx context.Context, packages []string) (found []goPackage, listed []gocmd.Package, err error) {
	var args []string
	for _, p := range packages {
		args = append(args, "./"+p)
	}
	listed, err = gocmd.List(ctx, s.root, nil, args...)
	for _, p := range listed {
		if !p.DepOnly {
			found = append(found, goPackage{Package: p, dir: strings.TrimPrefix(p.ImportPath, p.Module.Path+"/")})
		}
	}
	return found, listed, err
}

func (s *Source) mutate(r *goPackage, fset *token.FileSet, known types.Importer) error {
	if strings.HasSuffix(r.dir, "test") { // such as coretest, which is only test support
		return nil
	}

	var files []*ast.File
	var texts [][]byte
	for _, name := range r.GoFiles {
		name = filepath.Join(r.Dir, name)
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files, texts = append(files, file), append(texts, text)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	pkg, err := (&types.Config{Importer: known}).Check(r.ImportPath, fset, files, info)
	if err != nil {
		return err
	}
	for i, file := range files {
		name := filepath.Join(r.Dir, r.GoFiles[i])
		short, err := filepath.Rel(s.root, name)
		if err != nil {
			return err
		}
		f := finder{
			name: filepath.ToSlash(short), text: texts[i], fset: fset, info: info, pkg: pkg, file: file, first: 1 + s.numbers,
			selected: s.selected,
		}
		f.find()
		if len(f.places) == 0 {
			continue
		}
		s.numbers += len(f.places)
		for _, p := range f.places {
			if s.selected.overlap(p.File, p.Line, p.Line) {
				s.Places = append(s.Places, p)
			}
		}

		changed := filepath.Join(s.dir, strings.ReplaceAll(f.name, "/", "_"))
		if err := os.WriteFile(changed, f.rewrite(), 0o600); err != nil {
			return err
		}
		s.replace[name] = changed
	}
	return nil
}

// Build builds a command of the module, such as ./cmd/simrun, with all mutants in it, and returns the name of the program.
func (s *Source) Build(ctx context.Context, command string) (string, error) {
	s.building.Lock()
	defer s.building.Unlock()
	program := filepath.Join(s.dir, filepath.Base(command))
	_, err := gocmd.Run(ctx, s.root, nil, "build", "-overlay", s.overlay, "-o", program, command)
	return program, err
}
