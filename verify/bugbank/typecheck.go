package bugbank

import (
	"context"
	"errors"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

// typeChecker type-checks patched packages, which takes a twentieth of the time needed to compile them.
type typeChecker struct {
	fset     *token.FileSet
	importer types.Importer
	packages map[string]gocmd.Package // by absolute directory
	parsed   map[string]*ast.File     // unpatched files, by absolute name
}

// newTypeChecker builds the unpatched packages that bugs change, and their dependencies. The bugs must share a root.
func newTypeChecker(ctx context.Context, bugs []*Bug) (*typeChecker, error) {
	var dirs []string
	for _, b := range bugs {
		dirs = append(dirs, b.dirs()...)
	}
	slices.Sort(dirs)
	listed, err := gocmd.List(ctx, bugs[0].root, nil, append([]string{"-e"}, slices.Compact(dirs)...)...)
	if err != nil {
		return nil, err
	}
	c := &typeChecker{fset: token.NewFileSet(), packages: map[string]gocmd.Package{}, parsed: map[string]*ast.File{}}
	for _, p := range listed {
		if dir, err := filepath.EvalSymlinks(p.Dir); err == nil {
			c.packages[dir] = p
		}
	}
	c.importer = gocmd.Importer(c.fset, listed)
	return c, nil
}

// dirs returns the directories of the packages that the patch changes, as arguments for the go command.
func (r *Bug) dirs() (dirs []string) {
	for _, f := range r.patch.Files {
		dirs = append(dirs, "./"+path.Dir(f.Name))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// passes reports whether the bug applies to one package, and that package then type-checks. If not, only the compiler
// can decide: the patch may add an import, or change what one package offers to another.
func (c *typeChecker) passes(b *Bug) bool {
	dirs := b.dirs()
	return len(dirs) == 1 && c.check(b, dirs[0]) == nil
}

func (c *typeChecker) check(b *Bug, dir string) error {
	abs, err := filepath.Abs(filepath.Join(b.root, dir))
	if err == nil {
		abs, err = filepath.EvalSymlinks(abs)
	}
	if err != nil {
		return err
	}
	p := c.packages[abs]
	patched := map[string]*ast.File{}
	for i := range b.patch.Files {
		f := &b.patch.Files[i]
		name := path.Base(f.Name)
		if !slices.Contains(p.GoFiles, name) {
			return errors.New("not part of this build")
		}
		text, err := os.ReadFile(filepath.Join(abs, name))
		if err == nil {
			text, err = f.Apply(text)
		}
		if err == nil {
			patched[name], err = goparser.ParseFile(c.fset, f.Name, text, goparser.SkipObjectResolution)
		}
		if err != nil {
			return err
		}
	}
	files := make([]*ast.File, len(p.GoFiles))
	for i, name := range p.GoFiles {
		files[i] = patched[name]
		if files[i] != nil {
			continue
		}
		name = filepath.Join(abs, name)
		if c.parsed[name] == nil {
			c.parsed[name], err = goparser.ParseFile(c.fset, name, nil, goparser.SkipObjectResolution)
			if err != nil {
				delete(c.parsed, name)
				return err
			}
		}
		files[i] = c.parsed[name]
	}
	_, err = (&types.Config{Importer: c.importer}).Check(p.ImportPath, c.fset, files, nil)
	return err
}
