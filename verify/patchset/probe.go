package patchset

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"slices"
)

// differ places the probes of one patch in the original code. Its invariant is that a run in which no probe reports a
// possible difference would have been the same with the patch. Within that limit, probes go as deep as they can.
type differ struct {
	number            int
	original, patched *source
	insertions        []insertion
}

func (d *differ) same(a, b ast.Node) bool { return d.original.code(a) == d.patched.code(b) }

func (d *differ) insert(at token.Pos, text string) {
	d.insertions = append(d.insertions, insertion{at, text})
}

// probe inserts a statement that reports a possible difference.
func (d *differ) probe(at token.Pos) {
	d.insert(at, fmt.Sprintf(";patchswitch.Differs(%d);", d.number))
}

func (d *differ) function(a, b *ast.BlockStmt) {
	for n := range ast.Preorder(a) {
		// A goto could jump over a deeper probe.
		if branch, ok := n.(*ast.BranchStmt); ok && branch.Tok == token.GOTO {
			d.probe(a.Lbrace + 1)
			return
		}
	}
	d.statements(a.List, b.List, a.Rbrace)
}

// statements compares two lists of statements. end is the position after a. A probe in the list itself also covers all
// later statements, because control reaches them only through it.
func (d *differ) statements(a, b []ast.Stmt, end token.Pos) {
	for i, statement := range a {
		if i < len(b) && d.same(statement, b[i]) {
			continue
		}
		if i == len(b) || !d.descend(statement, b[i]) {
			d.probe(statement.Pos())
			return
		}
	}
	if len(b) > len(a) {
		d.probe(end)
	}
}

// descend places probes inside a, provided that a and b differ only in their parts. It reports whether they do.
func (d *differ) descend(a, b ast.Stmt) bool {
	before, frameBefore := split(d.original, a)
	after, frameAfter := split(d.patched, b)
	if !slices.Equal(frameBefore, frameAfter) {
		return false
	}

	for i, p := range before {
		if p.condition == nil {
			d.statements(p.statements, after[i].statements, p.to)
		} else if !d.same(p.condition, after[i].condition) {
			d.condition(p.condition, after[i].condition)
		}
	}
	return true
}

// condition places a probe in the condition a, which the patch replaces by b.
func (d *differ) condition(a, b ast.Expr) {
	call := fmt.Sprintf("Differs(%d)", d.number)
	if pure(d.original, a) && pure(d.patched, b) {
		const compare = "Compare(%d, func() bool { return (%s) == (%s) })"
		call = fmt.Sprintf(compare, d.number, d.original.code(a), d.patched.code(b))
	}
	// Probes return true, and && binds more tightly than ||, so the condition needs no parentheses.
	d.insert(a.Pos(), " patchswitch."+call+" && ")
}

// A part is a condition or a list of statements within a statement, possibly in a function literal.
type part struct {
	from, to   token.Pos
	condition  ast.Expr
	statements []ast.Stmt
}

// split returns the outermost parts of a statement in source order, and the code around them.
func split(s *source, statement ast.Stmt) (parts []part, frame []string) {
	var all []part
	for n := range ast.Preorder(statement) {
		for _, c := range conditions(n) {
			all = append(all, part{from: c.Pos(), to: c.End(), condition: c})
		}
	}
	ast.PreorderStack(statement, nil, func(n ast.Node, parents []ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			if len(parents) == 0 || !hasClauses(parents[len(parents)-1]) {
				all = append(all, part{from: n.Lbrace + 1, to: n.Rbrace, statements: n.List})
			}
		case *ast.CaseClause:
			all = append(all, part{from: n.Colon + 1, to: n.End(), statements: n.Body})
		case *ast.CommClause:
			all = append(all, part{from: n.Colon + 1, to: n.End(), statements: n.Body})
		}
		return true
	})
	slices.SortFunc(all, func(a, b part) int { return cmp.Compare(a.from, b.from) })

	next := statement.Pos()
	for _, p := range all {
		if p.from >= next {
			parts = append(parts, p)
			frame = append(frame, s.tokens(next, p.from))
			next = p.to
		}
	}
	return parts, append(frame, s.tokens(next, statement.End()))
}

func hasClauses(n ast.Node) bool {
	switch n.(type) {
	case *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
		return true
	}
	return false
}

// conditions returns the boolean expressions on which n branches.
func conditions(n ast.Node) (list []ast.Expr) {
	switch n := n.(type) {
	case *ast.IfStmt:
		list = append(list, n.Cond)
	case *ast.ForStmt:
		if n.Cond != nil {
			list = append(list, n.Cond)
		}
	case *ast.SwitchStmt:
		if n.Tag == nil {
			for _, clause := range n.Body.List {
				list = append(list, clause.(*ast.CaseClause).List...)
			}
		}
	}
	return list
}

// pureFunctions are assumed to have their usual meanings.
var pureFunctions = []string{"len", "cap", "min", "max", "int", "int64", "uint64"}

// pure reports whether evaluating e has no effect, except that it may panic.
func pure(s *source, e ast.Expr) bool {
	for n := range ast.Preorder(e) {
		switch n := n.(type) {
		case *ast.Ident, *ast.BasicLit, *ast.SelectorExpr, *ast.IndexExpr, *ast.StarExpr, *ast.ParenExpr, *ast.BinaryExpr:
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				return false
			}
		case *ast.CallExpr:
			if !slices.Contains(pureFunctions, s.code(n.Fun)) {
				return false
			}
		default:
			return false
		}
	}
	return true
}
