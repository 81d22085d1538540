package mutation

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// Place is a mutation site.
type Place struct {
	// ID identifies the place for as long as the text of its function does not change.
	ID string `json:"place"`
	// Change is the mutation at this place.
	Change   Change `json:"change,omitempty"`
	File     string `json:"file"` // relative to the root of the module
	Function string `json:"function"`
	Line     int    `json:"line"`
	Text     string `json:"text"`

	number int // of the mutant
}

// Change is a kind of mutation.
type Change string

// The kinds of mutation.
const (
	ConditionNegated  Change = "condition negated"
	ComparisonShifted Change = "comparison shifted by one"
	StatementDropped  Change = "statement dropped"
	NumberChanged     Change = "number changed"
	ErrorSwallowed    Change = "error swallowed"
	TruthChanged      Change = "truth value changed"
)

// edit replaces the bytes of a file from at to end.
type edit struct {
	at, end int
	text    string
}

// finder finds the places in one file, and the edits that instrument them.
type finder struct {
	name  string // of the file
	text  []byte
	fset  *token.FileSet
	info  *types.Info
	pkg   *types.Package
	file  *ast.File
	first int // number of the first place
	// selected has the lines whose functions are instrumented.
	selected lines

	places   []Place
	edits    []edit
	function string // the current function
	digest   string // of its text
	inside   int    // places in function so far
	last     ast.Stmt
}

func (f *finder) find() {
	for _, d := range f.file.Decls {
		d, ok := d.(*ast.FuncDecl)
		if !ok || d.Body == nil || !f.selected.overlap(f.name, f.fset.Position(d.Pos()).Line, f.fset.Position(d.End()).Line) {
			continue
		}
		sum := sha256.Sum256(f.source(d))
		f.function, f.digest, f.inside = d.Name.Name, hex.EncodeToString(sum[:4]), 0
		f.last = nil
		if n := len(d.Body.List); n > 0 {
			f.last = d.Body.List[n-1]
		}
		f.walk(d.Body)
	}
	if len(f.places) > 0 {
		at := f.offset(f.file.Name.End())
		f.edits = append(f.edits, edit{at, at, `; import "` + mutantPath + `"`})
	}
	// At the same offset, an insertion closes the preceding expression, so it goes before a replacement.
	slices.SortStableFunc(f.edits, func(a, b edit) int { return cmp.Or(a.at-b.at, a.end-b.end) })
}

const mutantPath = "github.com/seaworthy-raft/seaworthy/verify/mutation/mutant"

func (f *finder) offset(p token.Pos) int { return f.fset.Position(p).Offset }

func (f *finder) source(n ast.Node) []byte { return f.text[f.offset(n.Pos()):f.offset(n.End())] }

// place adds a place and returns its number.
func (f *finder) place(n ast.Node, c Change) int {
	f.inside++
	text := strings.Join(strings.Fields(string(f.source(n))), " ")
	if len(text) > 80 {
		text = text[:80] + "..."
	}
	p := Place{
		ID: fmt.Sprintf("%s:%s:%s:%d", f.name, f.function, f.digest, f.inside), Change: c,
		File: f.name, Function: f.function, Line: f.fset.Position(n.Pos()).Line, Text: text, number: f.first + len(f.places),
	}
	f.places = append(f.places, p)
	return p.number
}

// walk instruments everything below root. The wrapper of an expression opens before the wrappers of its parts, and
// closes after them.
func (f *finder) walk(root ast.Node) {
	type open struct {
		part ast.Node
		end  string
	}
	var stack []open
	ast.Inspect(root, func(n ast.Node) bool {
		if n == nil {
			o := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			f.insert(o.part.End(), o.end)
			return true
		}
		var parent ast.Node
		if len(stack) > 0 {
			parent = stack[len(stack)-1].part
		}
		begin, end, deeper := f.around(n, parent)
		f.insert(n.Pos(), begin)
		if !deeper {
			f.insert(n.End(), end)
			return false
		}
		stack = append(stack, open{n, end})
		return true
	})
}

func (f *finder) insert(p token.Pos, text string) {
	if text != "" {
		f.edits = append(f.edits, edit{f.offset(p), f.offset(p), text})
	}
}

// around returns the text to insert before and after n, and whether its parts can be mutated too.
func (f *finder) around(n, parent ast.Node) (begin, end string, deeper bool) {
	switch n := n.(type) {
	case *ast.GenDecl:
		return "", "", n.Tok != token.CONST
	case ast.Stmt:
		if f.droppable(n, parent) {
			return fmt.Sprintf("if !mutant.On(%d) { ", f.place(n, StatementDropped)), " }", true
		}
	case ast.Expr:
		return f.aroundExpr(n, parent)
	}
	return "", "", true
}

// decides reports whether the clause has conditions, as in a switch without a value.
func (f *finder) decides(c *ast.CaseClause) bool {
	for _, e := range c.List {
		if t, ok := f.info.Types[e]; ok && t.Value == nil && isBool(t.Type) {
			return true
		}
	}
	return false
}

// droppable reports whether the code still compiles without the statement, and behaves differently.
func (f *finder) droppable(n ast.Stmt, parent ast.Node) bool {
	switch parent := parent.(type) {
	case *ast.BlockStmt, *ast.CaseClause:
	case *ast.CommClause:
		if n == parent.Comm {
			return false
		}
	default:
		return false
	}
	switch n := n.(type) {
	case *ast.ExprStmt:
		call, ok := n.X.(*ast.CallExpr)
		if !ok {
			return false
		}
		name, ok := call.Fun.(*ast.Ident)
		return !ok || name.Name != "panic"
	case *ast.AssignStmt:
		if name, ok := n.Lhs[0].(*ast.Ident); ok && name.Name == "_" && len(n.Lhs) == 1 {
			return false
		}
		return n.Tok != token.DEFINE
	case *ast.IncDecStmt, *ast.SendStmt, *ast.DeferStmt, *ast.GoStmt:
		return true
	case *ast.BranchStmt:
		return n.Tok == token.CONTINUE || (n.Tok == token.BREAK && n.Label == nil)
	case *ast.ReturnStmt:
		return len(n.Results) == 0 && n != f.last
	}
	return false
}

func (f *finder) aroundExpr(n ast.Expr, parent ast.Node) (begin, end string, deeper bool) {
	t, ok := f.info.Types[n]
	switch {
	case !ok || t.IsType():
		return "", "", !ok
	case t.Value != nil:
		if _, returned := parent.(*ast.ReturnStmt); returned && isBool(t.Type) {
			return fmt.Sprintf("mutant.Condition(%d, ", f.place(n, TruthChanged)), ")", false
		}
		if name := f.numberType(n, t, parent); name != "" {
			return fmt.Sprintf("mutant.Number[%s](%d, ", name, f.place(n, NumberChanged)), ")", false
		}
		return "", "", false
	case t.IsValue() && isBool(t.Type):
		return f.aroundBool(n, parent)
	}
	if _, ok := parent.(*ast.ReturnStmt); ok && t.IsValue() && !t.IsNil() && types.Identical(t.Type, types.Universe.Lookup("error").Type()) {
		return fmt.Sprintf("mutant.NoError(%d, ", f.place(n, ErrorSwallowed)), ")", true
	}
	return "", "", true
}

func isBool(t types.Type) bool {
	b, ok := t.(*types.Basic)
	return ok && b.Info()&types.IsBoolean != 0
}

// shifted maps each comparison to its function in package mutant.
var shifted = map[token.Token]string{token.LSS: "Less", token.LEQ: "LessEqual", token.GTR: "Greater", token.GEQ: "GreaterEqual"}

// aroundBool negates every comparison, and every other condition that controls a branch or a result. In a compound
// condition, only the parts are negated.
func (f *finder) aroundBool(n ast.Expr, parent ast.Node) (begin, end string, deeper bool) {
	compared, isBinary := n.(*ast.BinaryExpr)
	switch {
	case isBinary && (compared.Op == token.LAND || compared.Op == token.LOR):
		return "", "", true
	case isBinary:
	default:
		if _, ok := n.(*ast.ParenExpr); ok || !f.dependsOn(n, parent) {
			return "", "", true
		}
		if u, ok := n.(*ast.UnaryExpr); ok && u.Op == token.NOT {
			return "", "", true
		}
	}
	begin, end = fmt.Sprintf("mutant.Condition(%d, ", f.place(n, ConditionNegated)), ")"
	if isBinary && shifted[compared.Op] != "" {
		begin += fmt.Sprintf("mutant.%s(%d, ", shifted[compared.Op], f.place(n, ComparisonShifted))
		end += ")"
		at := f.offset(compared.OpPos)
		f.edits = append(f.edits, edit{at, at + len(compared.Op.String()), ","})
	}
	return begin, end, true
}

func (f *finder) dependsOn(n ast.Expr, parent ast.Node) bool {
	switch p := parent.(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.ParenExpr, *ast.ReturnStmt:
		return true
	case *ast.CaseClause:
		return f.decides(p)
	case *ast.UnaryExpr:
		return p.Op == token.NOT
	case *ast.BinaryExpr:
		return p.Op == token.LAND || p.Op == token.LOR
	}
	return false
}

// numberType returns the name of the constant's type if the constant is an integer that may be mutated, and ""
// otherwise.
func (f *finder) numberType(n ast.Expr, t types.TypeAndValue, parent ast.Node) string {
	basic, ok := t.Type.Underlying().(*types.Basic)
	if !ok || basic.Info()&types.IsInteger == 0 || basic.Info()&types.IsUntyped != 0 || t.Value.Kind() != constant.Int {
		return ""
	}
	switch p := parent.(type) {
	case *ast.ArrayType, *ast.CaseClause:
		return ""
	case *ast.KeyValueExpr:
		if p.Key == n {
			return ""
		}
	case *ast.CallExpr:
		if name, ok := p.Fun.(*ast.Ident); ok && name.Name == "make" && n != p.Args[1] {
			return "" // A capacity does not affect behavior.
		}
	}
	named, isNamed := t.Type.(interface{ Obj() *types.TypeName }) // a named type or an alias
	if isNamed && !hasLiteral(n) {
		return "" // an enumeration value, such as a message kind
	}
	if !isNamed {
		return basic.Name()
	}
	name := named.Obj()
	if name.Pkg() == f.pkg {
		return name.Name()
	}
	for _, i := range f.file.Imports {
		if i.Path.Value == `"`+name.Pkg().Path()+`"` && i.Name == nil {
			return name.Pkg().Name() + "." + name.Name()
		}
	}
	return ""
}

func hasLiteral(n ast.Expr) (has bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		_, ok := n.(*ast.BasicLit)
		has = has || ok
		return true
	})
	return has
}

// rewrite returns the text of the file with all edits.
func (f *finder) rewrite() []byte {
	var out []byte
	at := 0
	for _, e := range f.edits {
		out = append(append(out, f.text[at:e.at]...), e.text...)
		at = e.end
	}
	return append(out, f.text[at:]...)
}
