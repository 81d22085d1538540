package worker

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// The parts of the API and the constants are read from the source, so that a new one is reported without being listed anywhere. Each has
// a mark that every run reaches, and one that only the runs reach that use it. A summary therefore needs no source.

const (
	fieldMark    = "field "
	apiMark      = "api "
	constantMark = "constant "
	usedMark     = "used "
)

// UnsetFields returns the fields of plan.RequestTypes that no run has set, given the marks that a hunt has reached.
func UnsetFields(reached map[string]uint64) (unset []string, total int) {
	return unused(reached, fieldMark)
}

// UnusedAPI is like UnsetFields, for the exported functions and errors, the HTTP routes and the Redis commands.
func UnusedAPI(reached map[string]uint64) (names []string, total int) {
	return unused(reached, apiMark)
}

// UnloweredConstants is like UnsetFields, for the product's large sizes and long durations.
func UnloweredConstants(reached map[string]uint64) (unlowered []string, total int) {
	return unused(reached, constantMark)
}

func unused(reached map[string]uint64, kind string) (names []string, total int) {
	for _, mark := range slices.Sorted(maps.Keys(reached)) {
		name, ok := strings.CutPrefix(mark, kind)
		if !ok {
			continue
		}
		total++
		if reached[usedMark+name] == 0 {
			names = append(names, name)
		}
	}
	return names, total
}

// usageMarks returns the marks for the API and the constants of the module at root.
func usageMarks(root string) (marks []runner.Mark, err error) {
	for _, name := range plan.RequestTypes {
		fields, err := exportedFields(root, name)
		if err != nil {
			return nil, err
		}
		for _, f := range fields {
			marks = append(marks, runner.Mark{Name: fieldMark + f}, runner.Mark{Name: usedMark + f, Text: plan.UsedText(f)})
		}
	}

	names, err := apiNames(root)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		marks = append(marks, runner.Mark{Name: apiMark + name}, runner.Mark{Name: usedMark + name, Text: plan.UsedText(name)})
	}

	for _, l := range plan.Limits {
		marks = append(marks, runner.Mark{Name: constantMark + l.Name},
			runner.Mark{Name: usedMark + l.Name, Text: l.LoweredText()})
	}
	packages, err := limitsByPackage(root)
	if err != nil {
		return nil, err
	}
	others, err := packagesWithin(root, unmeasuredComponents)
	if err != nil {
		return nil, err
	}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(others, maps.Keys(packages))))) {
		files, err := parsePackage(root, dir)
		if err != nil {
			return nil, err
		}
		for _, name := range largeConstants(files) {
			if _, listed := packages[dir][name]; !listed {
				marks = append(marks, runner.Mark{Name: constantMark + dir + "." + name})
			}
		}
	}
	return marks, nil
}

// parsed has the positions of the files that parsePackage has returned.
var parsed = token.NewFileSet()

// parsePackage returns the files of a package, without those of its tests.
func parsePackage(root, dir string) (files []*ast.File, _ error) {
	names, _ := filepath.Glob(filepath.Join(root, dir, "*.go")) // a root that is no valid pattern has no files
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(parsed, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// declarations returns the top-level declarations of one kind in a package.
func declarations(root, dir string, kind token.Token) (specs []ast.Spec, _ error) {
	files, err := parsePackage(root, dir)
	for _, file := range files {
		specs = append(specs, specsOf(file, kind)...)
	}
	return specs, err
}

func specsOf(file *ast.File, kind token.Token) (specs []ast.Spec) {
	for _, d := range file.Decls {
		if d, ok := d.(*ast.GenDecl); ok && d.Tok == kind {
			specs = append(specs, d.Specs...)
		}
	}
	return specs
}

// exportedFields returns the full names of the fields of one of plan.RequestTypes.
func exportedFields(root, name string) (fields []string, _ error) {
	dir, typeName, _ := strings.Cut(name, ".")
	specs, err := declarations(root, dir, token.TYPE)
	if err != nil {
		return nil, err
	}

	for _, spec := range specs {
		declared := spec.(*ast.TypeSpec)
		structure, ok := declared.Type.(*ast.StructType)
		if !ok || declared.Name.Name != typeName {
			continue
		}
		for _, f := range structure.Fields.List {
			for _, id := range f.Names {
				if id.IsExported() {
					fields = append(fields, name+"."+id.Name)
				}
			}
		}
		return fields, nil
	}
	return nil, fmt.Errorf("%s is no struct; correct serversim/plan/fields.go", name)
}

// sizeName matches the words with which the product names its capacities and thresholds.
var sizeName = regexp.MustCompile(`(Bytes|Max|Min)$`)

// largeSize is the least value that the few hundred requests of a run are unlikely to reach.
const largeSize = 256

// longDuration is the least time that few faults or idle periods of a run last.
const longDuration = 10 * time.Second

// unmeasuredComponents has the directories of the server's other parts, whose constants count too. The core's limits are
// options.
var unmeasuredComponents = []string{"replica", "wal", "kv", "kvserver", "internal/servicekit", "internal/resp", "internal/kvapi"}

// largeConstants returns the names of a package's constants that look like large capacities or thresholds, or are long
// durations. It omits those that are computed from the constants of another package of the module.
func largeConstants(files []*ast.File) (names []string) {
	// Other imports stay unresolved, which is an error in the declarations that use them.
	config := types.Config{IgnoreFuncBodies: true, Importer: timeImporter{}, Error: func(error) {}}
	pkg, _ := config.Check("", parsed, files, nil)

	for _, name := range pkg.Scope().Names() {
		c, ok := pkg.Scope().Lookup(name).(*types.Const)
		if !ok || c.Val().Kind() != constant.Int {
			continue
		}
		least := int64(largeSize)
		if c.Type().String() == "time.Duration" {
			least = int64(longDuration)
		} else if !sizeName.MatchString(name) {
			continue
		}
		if constant.Compare(c.Val(), token.GEQ, constant.MakeInt64(least)) {
			names = append(names, name)
		}
	}
	return names
}

// timeImporter provides the units of package time, and nothing else. Real imports would take seconds to load.
type timeImporter struct{}

// Import implements types.Importer.
func (timeImporter) Import(path string) (*types.Package, error) {
	if path != "time" {
		return nil, errors.ErrUnsupported
	}

	pkg := types.NewPackage(path, path)
	duration := types.NewNamed(types.NewTypeName(token.NoPos, pkg, "Duration", nil), types.Typ[types.Int64], nil)
	pkg.Scope().Insert(duration.Obj())
	for name, unit := range map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute,
		"Hour": time.Hour} {
		pkg.Scope().Insert(types.NewConst(token.NoPos, pkg, name, duration, constant.MakeInt64(int64(unit))))
	}
	pkg.MarkComplete()
	return pkg, nil
}
