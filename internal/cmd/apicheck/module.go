package main

import (
	"cmp"
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

// A module holds the type-checked packages of a Go module, without their tests.
type module struct {
	path     string
	packages []*goPackage
}

type goPackage struct {
	dir   string // relative to the module root, with slashes
	types *types.Package
	files []*ast.File
	info  *types.Info
}

// public reports whether another module can import the package.
func (p *goPackage) public() bool {
	return p.types.Name() != "main" && !slices.Contains(strings.Split(p.dir, "/"), "internal")
}

// relative returns the path of a package relative to the module root, and whether the package is in the module.
func (m *module) relative(p *types.Package) (string, bool) {
	if p.Path() == m.path {
		return p.Name(), true
	}
	return strings.CutPrefix(p.Path(), m.path+"/")
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// loadModule type-checks the module at root from source, and treats the modules in the directories nested as parts of
// it. It loads dependencies from the compiler's export data. The platform is fixed, so that the result does not depend
// on the machine.
func loadModule(ctx context.Context, root string, nested ...string) (*module, error) {
	var listing []gocmd.Package
	for _, dir := range append([]string{"."}, nested...) {
		dir, args := filepath.Join(root, dir), []string{"-buildvcs=false", "./..."}
		if _, err := os.Stat(filepath.Join(dir, "today.mod")); err == nil { // The adapter's go.mod ignores some packages.
			args = []string{"-buildvcs=false", "-modfile=today.mod", "work"}
		}
		listed, err := gocmd.List(ctx, dir, []string{"GOOS=linux", "GOARCH=amd64"}, args...)
		if err != nil {
			return nil, err
		}
		listing = append(listing, listed...)
	}
	fset := token.NewFileSet()
	compiled := gocmd.Importer(fset, listing)
	checked := map[string]*types.Package{}
	config := types.Config{
		Sizes: types.SizesFor("gc", "amd64"),
		Importer: importerFunc(func(path string) (*types.Package, error) {
			if p := checked[path]; p != nil {
				return p, nil
			}
			return compiled.Import(path)
		}),
	}
	m := &module{}
	for _, listed := range listing { // Dependencies come first.
		if !listed.Module.Main || len(listed.GoFiles) == 0 {
			continue
		}
		m.path = cmp.Or(m.path, listed.Module.Path)
		p := &goPackage{info: &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}}
		for _, name := range listed.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			p.files = append(p.files, file)
		}
		var err error
		p.types, err = config.Check(listed.ImportPath, fset, p.files, p.info)
		if err != nil {
			return nil, err
		}
		p.dir, _ = m.relative(p.types)
		checked[listed.ImportPath] = p.types
		m.packages = append(m.packages, p)
	}
	return m, nil
}

// buildPrograms builds the programs below root/cmd into the empty directory bin, and returns their paths. It includes
// jobqueue, which has the commands and flags of every program of package service.
func buildPrograms(ctx context.Context, root, bin string) ([]string, error) {
	_, err := gocmd.Run(ctx, root, nil, "build", "-pgo=off", "-buildvcs=false", "-o", bin, "./cmd/...", "./service/jobqueue")
	if err != nil {
		return nil, err
	}
	return filepath.Glob(filepath.Join(bin, "*"))
}
