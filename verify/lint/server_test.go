package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tests keep package server divided as server/doc.go describes it.

// serverFiles returns the files of package server by name, without its tests.
func serverFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	trackReads(t)
	names, err := filepath.Glob("server/*.go")
	if err != nil || len(names) == 0 {
		t.Fatalf("cannot list package server: %v", err)
	}

	files := map[string]*ast.File{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		files[name], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// fieldTypes returns the names of the types that occur in the fields of the structs below n, such as "inbox" or
// "datadir.Dir".
func fieldTypes(n ast.Node) map[string]bool {
	names := map[string]bool{}
	var note func(ast.Node) bool
	note = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field: // its name is not a type
			ast.Inspect(n.Type, note)
			return false
		case *ast.SelectorExpr:
			names[types.ExprString(n)] = true
			return false
		case *ast.Ident:
			names[n.Name] = true
		}
		return true
	}
	for n := range ast.Preorder(n) {
		if s, ok := n.(*ast.StructType); ok {
			ast.Inspect(s, note)
		}
	}
	return names
}

// receiverOf returns the name of the type that a declaration is a method of, or "".
func receiverOf(d ast.Decl) string {
	f, ok := d.(*ast.FuncDecl)
	if !ok || f.Recv == nil {
		return ""
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
}

// serverParts returns the names in the list at the head of server/start.go.
func serverParts(t *testing.T) (parts []string) {
	t.Helper()
	head, _, _ := strings.Cut(readFile(t, "server/start.go"), "\nfunc ")

	for _, row := range regexp.MustCompile(`(?m)^//\t(\S+)`).FindAllStringSubmatch(head, -1) {
		parts = append(parts, row[1])
	}
	if len(parts) == 0 {
		t.Fatal("server/start.go has no list of the parts of package server")
	}
	return parts
}

func TestServerHasOnlyTheCallsOfTheAPI(t *testing.T) {
	for name, file := range serverFiles(t) {
		if fieldTypes(file)["Server"] {
			t.Errorf("%s: a struct holds a Server; give it only the parts that it needs", name)
		}
		for _, d := range file.Decls {
			if receiverOf(d) == "Server" && !d.(*ast.FuncDecl).Name.IsExported() {
				t.Errorf("%s: Server.%s is not part of the API; move it to the part that owns its state", name, d.(*ast.FuncDecl).Name)
			}
		}
	}
}

func TestAServerFileHasMethodsOfOnePart(t *testing.T) {
	isPart := map[string]bool{"Server": true}
	for _, p := range serverParts(t) {
		isPart[p] = true
	}

	for name, file := range serverFiles(t) {
		receivers := map[string]bool{}
		for _, d := range file.Decls {
			if r := receiverOf(d); isPart[r] {
				receivers[r] = true
			}
		}
		if len(receivers) > 1 {
			t.Errorf("%s declares methods on %v; give each its own file", name, slices.Sorted(maps.Keys(receivers)))
		}
	}
}

// The list has the publisher on the loop, so this makes the loop the only writer.
func TestOnlyThePublisherWritesWhatIsPublished(t *testing.T) {
	files := serverFiles(t)
	isField := map[string]bool{}
	for n := range ast.Preorder(files[filepath.Join("server", "published.go")]) {
		if declared, ok := n.(*ast.TypeSpec); ok && declared.Name.Name == "published" {
			for _, f := range declared.Type.(*ast.StructType).Fields.List {
				for _, id := range f.Names {
					isField[id.Name] = true
				}
			}
		}
	}

	throughAPart := regexp.MustCompile(`\bpublishe[dr]$`)
	for name, file := range files {
		for n := range ast.Preorder(file) {
			e, ok := n.(*ast.SelectorExpr)
			if ok && isField[e.Sel.Name] && throughAPart.MatchString(types.ExprString(e.X)) {
				t.Errorf("%s: %s is a field of published; use a method of that or of publisher", name, types.ExprString(e))
			}
		}
	}
}
