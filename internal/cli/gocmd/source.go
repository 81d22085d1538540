package gocmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
)

// SourcePackage is part of the output of go list -test.
type SourcePackage struct {
	// ImportPath has the form "p [q.test]" for a package as the tests of q see it. ForTest is then q.
	ImportPath, ForTest string
	Dir                 string
	GoFiles             []string
	ImportMap           map[string]string
	DepOnly             bool
	Module              struct{ Main bool }
	Error               *struct{ Err string }
}

// Source type-checks packages and their tests without compiling anything. It skips the function bodies of other
// modules, so it takes seconds even for a platform of which the build cache has nothing.
type Source struct {
	// Roots are the packages that the patterns select, and their variants with tests.
	Roots []*SourcePackage
	Files *token.FileSet

	listed  map[string]*SourcePackage
	parsed  map[string]*ast.File
	checked map[string]checked
}

type checked struct {
	pkg *types.Package
	err error
}

// LoadSource lists the packages that patterns select in dir, without cgo and with env added to the environment.
func LoadSource(ctx context.Context, dir string, env []string, patterns ...string) (*Source, error) {
	const fields = "-json=ImportPath,ForTest,Dir,GoFiles,ImportMap,DepOnly,Module,Error"
	args := append([]string{"list", "-e", "-pgo=off", "-deps", "-test", fields}, patterns...)
	out, err := Run(ctx, dir, append([]string{"CGO_ENABLED=0"}, env...), args...)
	if err != nil {
		return nil, err
	}

	s := &Source{
		Files:   token.NewFileSet(),
		listed:  map[string]*SourcePackage{},
		parsed:  map[string]*ast.File{},
		checked: map[string]checked{"unsafe": {pkg: types.Unsafe}},
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(SourcePackage)
		if err := d.Decode(p); err != nil {
			return nil, err
		}
		s.listed[p.ImportPath] = p
		if !p.DepOnly && !strings.HasSuffix(p.ImportPath, ".test") { // that is a generated main package
			s.Roots = append(s.Roots, p)
		}
	}
	return s, nil
}

// Import implements types.Importer. It returns the first error in the package or in one that it imports.
func (s *Source) Import(path string) (*types.Package, error) {
	c, ok := s.checked[path]
	if !ok {
		s.checked[path] = checked{err: errors.New("import cycle")}
		c.pkg, c.err = s.check(path)
		s.checked[path] = c
	}
	return c.pkg, c.err
}

func (s *Source) check(path string) (*types.Package, error) {
	p := s.listed[path]
	if p == nil {
		return nil, fmt.Errorf("go list has not reported %s", path)
	}
	if p.Error != nil {
		return nil, errors.New(p.Error.Err)
	}

	var files []*ast.File
	for _, name := range p.GoFiles {
		name = filepath.Join(p.Dir, name)
		if s.parsed[name] == nil {
			file, err := parser.ParseFile(s.Files, name, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			s.parsed[name] = file
		}
		files = append(files, s.parsed[name])
	}

	repeated := p.ForTest != "" && p.DepOnly // the same files as without tests
	config := types.Config{Importer: mappedImporter{s, p.ImportMap}, IgnoreFuncBodies: !p.Module.Main || repeated}
	plain, _, _ := strings.Cut(path, " ")
	pkg, err := config.Check(plain, s.Files, files, nil)
	if err != nil {
		return nil, err
	}
	return pkg, nil
}

// mappedImporter resolves the imports of one package, which may be vendored or include test files.
type mappedImporter struct {
	source *Source
	paths  map[string]string
}

func (m mappedImporter) Import(path string) (*types.Package, error) {
	if mapped, ok := m.paths[path]; ok {
		path = mapped
	}
	return m.source.Import(path)
}
