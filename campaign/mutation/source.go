package mutation

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

// Source is the mutated code: an overlay for the go command. The source tree never changes.
type Source struct {
	Places   []Place
	root     string
	dir      string // for the copies, and for programs
	overlay  string
	packages []goPackage
}

// goPackage is a package that is mutated or that tests mutants.
type goPackage struct {
	gocmd.Package
	of    string        // for a suite, the package that it tests; otherwise ""
	limit time.Duration // for its tests
}

// Mutate finds all places in Packages of the module at root, and writes the overlay into dir.
func Mutate(ctx context.Context, root, dir string) (*Source, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	s := &Source{root: root, dir: dir}
	packages, listed, err := s.list(ctx, Packages)
	if err != nil {
		return nil, err
	}
	s.packages = packages
	fset := token.NewFileSet()
	known := gocmd.Importer(fset, listed)
	replace := map[string]string{}
	for i := range s.packages {
		if err := s.mutate(&s.packages[i], fset, known, replace); err != nil {
			return nil, err
		}
	}
	if err := checkNumbers(s.Places); err != nil {
		return nil, err
	}
	for _, of := range slices.Sorted(maps.Keys(suites)) {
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
	return s, bugbank.WriteOverlay(s.overlay, replace)
}

// list returns the matching packages, and a listing that includes all their dependencies.
func (s *Source) list(ctx context.Context, packages []string) (found []goPackage, listed []gocmd.Package, err error) {
	var args []string
	for _, p := range packages {
		args = append(args, "./"+p)
	}
	listed, err = gocmd.List(ctx, s.root, nil, args...)
	for _, p := range listed {
		if !p.DepOnly && !strings.HasSuffix(p.ImportPath, "/coretest") { // coretest is only test support.
			found = append(found, goPackage{Package: p})
		}
	}
	return found, listed, err
}

func (s *Source) mutate(r *goPackage, fset *token.FileSet, known types.Importer, replace map[string]string) error {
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
			name: filepath.ToSlash(short), text: texts[i], fset: fset, info: info, pkg: pkg, file: file, first: 1 + len(s.Places),
		}
		f.find()
		s.Places = append(s.Places, f.places...)
		changed := filepath.Join(s.dir, strings.ReplaceAll(f.name, "/", "_"))
		if err := os.WriteFile(changed, f.rewrite(), 0o600); err != nil {
			return err
		}
		replace[name] = changed
	}
	return nil
}

// Build builds a command of the module, such as ./cmd/simrun, with all mutants in it, and returns the name of the program.
func (s *Source) Build(ctx context.Context, command string) (string, error) {
	program := filepath.Join(s.dir, filepath.Base(command))
	_, err := gocmd.Run(ctx, s.root, nil, "build", "-overlay", s.overlay, "-o", program, command)
	return program, err
}
