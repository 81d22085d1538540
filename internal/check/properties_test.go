package check

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"testing"
)

// TestPropertiesAreExplained: every property has a sentence that says what it demands,
// and no two have the same name, here or in the simulator.
func TestPropertiesAreExplained(t *testing.T) {
	known := map[string]bool{}
	for _, file := range []string{"properties.go", "../../sim/properties.go"} {
		for _, p := range propertiesIn(t, file) {
			if p.Meaning == "" || p.Meaning[len(p.Meaning)-1] != '.' {
				t.Errorf("%s: %q has no meaning in a sentence: %q", file, p.Name, p.Meaning)
			}
			if known[p.Name] {
				t.Errorf("%s: two properties are called %q", file, p.Name)
			}
			known[p.Name] = true
		}
	}
}

// propertiesIn returns the properties that a source file declares.
func propertiesIn(t *testing.T, file string) (all []Property) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		c, ok := n.(*ast.CompositeLit)
		if !ok || len(c.Elts) != 2 {
			return true
		}
		var words [2]string
		for i := range words {
			e := c.Elts[i]
			if named, ok := e.(*ast.KeyValueExpr); ok {
				e = named.Value
			}
			l, ok := e.(*ast.BasicLit)
			if !ok {
				return true
			}
			words[i], err = strconv.Unquote(l.Value)
			if err != nil {
				t.Fatal(err)
			}
		}
		all = append(all, Property{words[0], words[1]})
		return true
	})
	if len(all) == 0 {
		t.Fatalf("%s declares no property", file)
	}
	return all
}
