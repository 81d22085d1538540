package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A reader who skims conditions must not miss an effect.
func TestNoStatementIsFoldedIntoACondition(t *testing.T) {
	checkStyle(t, foldedStatements, "put this statement on a line of its own, before the if or switch")
}

// A reader must not have to work out the precedence of a condition.
func TestAndWithinOrHasParentheses(t *testing.T) {
	checkStyle(t, bareConjunctions, "put parentheses around this operand of ||, as in a || (b && c)")
}

// checkStyle reports each place that find returns, with the remedy. It reads all modules, and their tests too.
func checkStyle(t *testing.T, find func(*ast.File) []token.Pos, remedy string) {
	t.Helper()
	trackReads(t)
	all, err := parseAllOnce()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all.files {
		for _, pos := range find(f.syntax) {
			t.Errorf("%s: %s", all.fset.Position(pos), remedy)
		}
	}
}

var parseAllOnce = sync.OnceValues(parseAll)

// parseAll returns only the syntax trees, of the files of all modules.
func parseAll() (*sources, error) {
	all := &sources{fset: token.NewFileSet()}
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := d.Name()
		if d.IsDir() && name != "." && (strings.HasPrefix(base, ".") || base == "testdata" || base == "node_modules") {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(base, ".go") {
			return nil
		}

		file, err := parser.ParseFile(all.fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		all.files = append(all.files, source{syntax: file})
		return nil
	})
	return all, err
}

// foldedStatements finds the statements at the head of an if or a switch that belong on their own line.
func foldedStatements(file *ast.File) []token.Pos {
	var found []token.Pos
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			if n.Init != nil && !declares(n.Init) && !assignsTested(n.Init, n.Cond) {
				found = append(found, n.Init.Pos())
			}
		case *ast.SwitchStmt:
			if n.Init != nil && !declares(n.Init) {
				found = append(found, n.Init.Pos())
			}
		}
		return true
	})
	return found
}

func declares(s ast.Stmt) bool {
	assign, ok := s.(*ast.AssignStmt)
	return ok && assign.Tok == token.DEFINE
}

// assignsTested recognizes the idiom "if n, err = f(); err != nil": one expression is assigned to plain variables, and
// the condition tests one of them.
func assignsTested(s ast.Stmt, cond ast.Expr) bool {
	assign, ok := s.(*ast.AssignStmt)
	if !ok || assign.Tok != token.ASSIGN || len(assign.Rhs) != 1 {
		return false
	}

	var names []string
	for _, target := range assign.Lhs {
		variable, ok := target.(*ast.Ident)
		if !ok {
			return false
		}
		names = append(names, variable.Name)
	}

	for n := range ast.Preorder(cond) {
		if variable, ok := n.(*ast.Ident); ok && slices.Contains(names, variable.Name) {
			return true
		}
	}
	return false
}

func TestFoldedStatementsAreRecognized(t *testing.T) {
	for statement, folded := range map[string]bool{
		"if err := f(); err != nil {}":     false,
		"if n, err = f(); err != nil {}":   false,
		"switch n := f(); n {}":            false,
		"if h.release(); err != nil {}":    true,
		"if h.n++; h.n > 1 {}":             true,
		"if n += 2; n > 1 {}":              true,
		"if h.n, err = f(); err != nil {}": true,
		"if n = 0; err != nil {}":          true,
		"if a, b = b, a; a > 0 {}":         true,
		"if ok {} else if f(); !ok {}":     true,
		"switch n = f(); n {}":             true,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { "+statement+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(foldedStatements(file)) > 0; got != folded {
			t.Errorf("%s: folded is %t, want %t", statement, got, folded)
		}
	}
}

// bareConjunctions finds the operands of || that are an && without parentheses.
func bareConjunctions(file *ast.File) []token.Pos {
	var found []token.Pos
	for n := range ast.Preorder(file) {
		or, ok := n.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				found = append(found, and.Pos())
			}
		}
	}
	return found
}

func TestBareConjunctionsAreRecognized(t *testing.T) {
	for condition, want := range map[string]int{
		"a && b && c":             0,
		"a || b || c":             0,
		"a || (b && c)":           0,
		"a && (b || c)":           0,
		"a || f(b && c)":          0,
		"a || b && c":             1,
		"a && b || c":             1,
		"a || b && c && d || e":   1,
		"a && b || c && d":        2,
		"a || (b && (c || d&&e))": 1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var _ = "+condition, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(bareConjunctions(file)); got != want {
			t.Errorf("%s: found %d operands, want %d", condition, got, want)
		}
	}
}
