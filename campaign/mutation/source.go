package mutation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/campaign/bugbank"
)

// Source is the mutated code: an overlay for the go command. The source tree never changes.
type Source struct {
	Places   []Place
	root     string
	dir      string // for the copies, and for programs
	overlay  string
	packages []goPackage
}

// goPackage is a package that is mutated or that tests mutants. The exported fields come from go list.
type goPackage struct {
	ImportPath, Dir, Export string
	GoFiles, TestGoFiles    []string
	XTestGoFiles            []string
	DepOnly                 bool
	of                      string        // for a suite, the package that it tests; otherwise ""
	limit                   time.Duration // for its tests
}

// Mutate finds all places in Packages of the module at root, and writes the overlay into dir.
func Mutate(ctx context.Context, root, dir string) (*Source, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	s := &Source{root: root, dir: dir}
	packages, exports, err := s.list(ctx, Packages)
	if err != nil {
		return nil, err
	}
	s.packages = packages
	fset := token.NewFileSet()
	known := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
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

// list runs go list. It returns the matching packages, and the export data files of all their dependencies.
func (s *Source) list(ctx context.Context, packages []string) (found []goPackage, exports map[string]string, err error) {
	args := []string{"list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles,TestGoFiles,XTestGoFiles,DepOnly"}
	for _, p := range packages {
		args = append(args, "./"+p)
	}
	out, err := s.goCommand(ctx, args...)
	if err != nil {
		return nil, nil, err
	}
	exports = map[string]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var r goPackage
		if err := d.Decode(&r); errors.Is(err, io.EOF) {
			return found, exports, nil
		} else if err != nil {
			return nil, nil, err
		}
		exports[r.ImportPath] = r.Export
		if !r.DepOnly && !strings.HasSuffix(r.ImportPath, "/coretest") { // coretest is only test support.
			found = append(found, r)
		}
	}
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
	_, err := s.goCommand(ctx, "build", "-overlay", s.overlay, "-o", program, command)
	return program, err
}

// goCommand runs the go command at the root of the module and returns what it prints.
func (s *Source) goCommand(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = s.root
	var out, complaints bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaints
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, bytes.TrimSpace(complaints.Bytes()))
	}
	return out.Bytes(), nil
}
