package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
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
	var listing []byte
	for _, dir := range append([]string{"."}, nested...) {
		out, err := goCommand(ctx, filepath.Join(root, dir), []string{"GOOS=linux", "GOARCH=amd64"},
			"list", "-pgo=off", "-buildvcs=false", "-export", "-deps", "-json=ImportPath,Dir,GoFiles,Export,Module", "./...")
		if err != nil {
			return nil, err
		}
		listing = append(listing, out...)
	}
	fset := token.NewFileSet()
	exportFiles := map[string]string{}
	compiled := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exportFiles[path])
	})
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
	for dec := json.NewDecoder(bytes.NewReader(listing)); dec.More(); { // Dependencies come first.
		var listed struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
			Module                  struct {
				Path string
				Main bool
			}
		}
		if err := dec.Decode(&listed); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		exportFiles[listed.ImportPath] = listed.Export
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
		if p.types, err = config.Check(listed.ImportPath, fset, p.files, p.info); err != nil {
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
	_, err := goCommand(ctx, root, nil, "build", "-pgo=off", "-buildvcs=false", "-o", bin, "./cmd/...", "./service/jobqueue")
	if err != nil {
		return nil, err
	}
	return filepath.Glob(filepath.Join(bin, "*"))
}

func goCommand(ctx context.Context, dir string, env []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, &stderr)
	}
	return out, nil
}
