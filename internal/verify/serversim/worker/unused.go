package worker

import (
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
	for _, dir := range slices.Sorted(maps.Keys(packages)) {
		specs, err := declarations(root, dir, token.CONST)
		if err != nil {
			return nil, err
		}
		for _, name := range append(sizeConstants(specs), longDurations(specs)...) {
			if _, listed := packages[dir][name]; !listed {
				marks = append(marks, runner.Mark{Name: constantMark + dir + "." + name})
			}
		}
	}
	return marks, nil
}

// parsePackage returns the files of a package, without those of its tests.
func parsePackage(root, dir string) (files []*ast.File, _ error) {
	names, _ := filepath.Glob(filepath.Join(root, dir, "*.go")) // a root that is no valid pattern has no files
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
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

// sizeConstants returns the names of the constants that look like large capacities or thresholds. It omits those that are
// computed from others, and so also durations.
func sizeConstants(specs []ast.Spec) (names []string) {
	for _, spec := range specs {
		declared := spec.(*ast.ValueSpec)
		for i, value := range declared.Values {
			name := declared.Names[i].Name
			result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, types.ExprString(value))
			if err != nil || result.Value == nil || result.Value.Kind() != constant.Int || !sizeName.MatchString(name) {
				continue
			}
			if constant.Compare(result.Value, token.GEQ, constant.MakeInt64(largeSize)) {
				names = append(names, name)
			}
		}
	}
	return names
}

// longDuration is the least time that few faults or idle periods of a run last.
const longDuration = 10 * time.Second

// timeUnits replaces the units of package time by their values.
var timeUnits = strings.NewReplacer("time.Second", "1e9", "time.Minute", "60e9", "time.Hour", "3600e9")

// longDurations returns the names of the constants that are long durations. It omits those that are computed from others.
func longDurations(specs []ast.Spec) (names []string) {
	for _, spec := range specs {
		declared := spec.(*ast.ValueSpec)
		for i, value := range declared.Values {
			text := types.ExprString(value)
			result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, timeUnits.Replace(text))
			if err != nil || result.Value == nil || timeUnits.Replace(text) == text {
				continue
			}
			if constant.Compare(result.Value, token.GEQ, constant.MakeInt64(int64(longDuration))) {
				names = append(names, declared.Names[i].Name)
			}
		}
	}
	return names
}
