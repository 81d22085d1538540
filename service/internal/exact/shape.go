package exact

import (
	"fmt"
	"go/token"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Shape describes what the encoding keeps of a type.
func Shape(t reflect.Type) schema.Shape {
	p := planOf(t)
	return schema.Describe(t, false, func(t reflect.Type) (members []schema.Member, opaque bool) {
		n := p.byType[t]
		for _, f := range n.fields {
			members = append(members, schema.Member{Name: f.name, Type: f.t, PrivateTo: f.privateTo})
		}
		return members, n.kind < kindBool || n.kind > kindStruct
	})
}

// Dependencies names the outermost parts of a type whose encoding has the private fields of another module.
func Dependencies(t reflect.Type) (found []string) {
	for _, n := range planOf(t).root.reachable(func(part field) bool { return part.privateTo == "" }) {
		if i := slices.IndexFunc(n.fields, func(f field) bool { return f.privateTo != "" }); i >= 0 {
			found = append(found, fmt.Sprintf("%s (%s) has private fields of %s", n.path, n.t, n.fields[i].privateTo))
		}
	}
	return found
}

// privateTo returns the package that may change the field f of t with any release, or "" if the field is public or
// belongs to the program itself.
func (p *plan) privateTo(t reflect.Type, f reflect.StructField) string {
	pkg := f.PkgPath
	if pkg == "" && (!token.IsExported(t.Name()) || strings.Contains(t.PkgPath()+"/", "/internal/")) {
		pkg = t.PkgPath()
	}
	if pkg == "" || pkg == "main" || values.IsStandard(pkg) {
		return ""
	}

	// The state may be declared in a library that the main module only runs.
	if module := moduleOf(pkg); module == "" || module == moduleOf(p.nodes[0].t.PkgPath()) {
		return ""
	}
	return pkg
}

var buildInfo = sync.OnceValues(debug.ReadBuildInfo)

// moduleOf returns the dependency that provides a package. It returns "" for the main module, and if the program was
// built without modules.
func moduleOf(pkg string) string {
	info, ok := buildInfo()
	if !ok {
		return ""
	}

	pkg = strings.TrimSuffix(pkg, "_test")
	longest := ""
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if len(m.Path) > len(longest) && strings.HasPrefix(pkg+"/", m.Path+"/") {
			longest = m.Path
		}
	}
	switch longest {
	case info.Main.Path:
		return ""
	case "": // a test binary may list no dependencies
		return pkg
	}
	return longest
}
