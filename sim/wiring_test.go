package sim

import (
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
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// family returns the part of the package that a file belongs to.
func family(file string) string {
	if file == "wiring.go" {
		return "wiring"
	}
	if prefix, _, _ := strings.Cut(file, "_"); prefix == "fault" || prefix == "monitor" || prefix == "drill" {
		return prefix
	}
	return "engine"
}

// mayUse lists whose names each family may use, besides its own and the engine's.
var mayUse = map[string][]string{
	"fault":  {"wiring"}, // for the kinds of their events
	"drill":  {"fault", "monitor"},
	"wiring": {"fault", "monitor", "drill"},
}

// The engine uses no type, field, method, function or constant that a fault_*.go, monitor_*.go or drill_*.go file
// declares, and of wiring.go only wire. It does not feed the checker either. Fault drivers and monitors do not use
// each other.
func TestEngineUsesOnlyInterfaces(t *testing.T) {
	testsize.Slow(t)
	fset, pkg, info := typeCheck(t, ".")
	crossings := 0
	for id, obj := range info.Uses {
		use := fset.Position(id.Pos())
		from := family(use.Filename)
		if fn, ok := obj.(*types.Func); ok && from == "engine" && fn.Name() != "Standings" &&
			strings.Contains(fn.FullName(), "internal/check.Checker)") {
			t.Errorf("%v: the engine calls Checker.%s; call it from a monitor", use, fn.Name())
		}
		if obj.Pkg() != pkg {
			continue
		}
		file := fset.Position(obj.Pos()).Filename
		switch to := family(file); {
		case to == from || to == "engine" || (to == "wiring" && obj.Name() == "wire"):
		case slices.Contains(mayUse[from], to):
			crossings++
		default:
			t.Errorf("%v: %s code uses %s, which %s declares; go through an interface in hooks.go", use, from, obj.Name(), file)
		}
	}
	if crossings == 0 {
		t.Error("no file uses a name of another family: have the files been renamed?")
	}
}

// typeCheck type-checks the package in dir without its tests.
func typeCheck(t *testing.T, dir string) (*token.FileSet, *types.Package, *types.Info) {
	t.Helper()
	out, err := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}}={{.Export}}").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		exports[path] = file
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, err := config.Check("sim", fset, files, info)
	if err != nil {
		t.Fatal(err)
	}
	return fset, pkg, info
}
