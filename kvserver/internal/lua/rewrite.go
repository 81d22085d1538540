package lua

import (
	"fmt"
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The interpreter has no allocation hook. Therefore every construct that allocates is rewritten into a call of one of
// these functions, which charge the script first. They are locals of an enclosing function, under names that no script
// can spell. VM.hooks has them in the same order.
const (
	hookConcat = "(concat)" // a .. b .. c
	hookSet    = "(set)"    // t[k] = v
	hookTable  = "(table)"  // {...}, with the numbers of its keyed and listed fields
	hookSpread = "(spread)" // f() in {f()}
	hookKey    = "(key)"    // k in {[k] = v}
	hookCharge = "(charge)" // function() end, with its size
	hookNumber = "(number)" // the bounds of a for loop, which Lua 5.1 converts from strings
)

// instrument returns a chunk that takes the hooks as its arguments, and runs the rewritten body.
func instrument(body []ast.Stmt) []ast.Stmt {
	var r rewriter
	last := 1
	if len(body) > 0 {
		last = body[len(body)-1].Line()
	}
	main := at(1, &ast.FunctionExpr{ParList: &ast.ParList{HasVargs: true}, Stmts: r.block(body)})
	main.SetLastLine(last)
	return []ast.Stmt{
		at(1, &ast.LocalAssignStmt{Names: []string{hookConcat, hookSet, hookTable, hookSpread, hookKey, hookCharge,
			hookNumber},
			Exprs: []ast.Expr{at(1, &ast.Comma3Expr{})}}),
		at(1, &ast.ReturnStmt{Exprs: []ast.Expr{at(1, &ast.FuncCallExpr{Func: main, AdjustRet: true})}}),
	}
}

type rewriter struct {
	depth     int
	functions int // seen so far
	names     int // identifiers seen so far; those within a function bound the number of its upvalues
}

func at[N ast.PositionHolder](line int, node N) N {
	node.SetLine(line)
	node.SetLastLine(line)
	return node
}

func name(line int, text string) ast.Expr { return at(line, &ast.IdentExpr{Value: text}) }

func literal(line, n int) ast.Expr { return at(line, &ast.NumberExpr{Value: strconv.Itoa(n)}) }

// expands reports whether e yields any number of values at the end of a list.
func expands(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// truncate makes e yield one value, as parentheses do.
func truncate(e ast.Expr) {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
}

// callHook returns a call that passes one value for each argument, and yields one value.
func callHook(line int, hook string, args ...ast.Expr) ast.Expr {
	truncate(args[len(args)-1])
	return at(line, &ast.FuncCallExpr{Func: name(line, hook), Args: args, AdjustRet: true})
}

func hookStatement(line int, hook string, args ...ast.Expr) ast.Stmt {
	return at(line, &ast.FuncCallStmt{Expr: callHook(line, hook, args...)})
}

func (r *rewriter) descend(line int) {
	if r.depth++; r.depth > nestingMax {
		panic(fmt.Sprintf("%s:%d: chunk has too many syntax levels", chunkName, line))
	}
}

func (r *rewriter) block(stmts []ast.Stmt) (out []ast.Stmt) {
	for _, s := range stmts {
		r.descend(s.Line())
		out = r.statement(out, s)
		r.depth--
	}
	return out
}

// statement appends the rewritten statement to out.
func (r *rewriter) statement(out []ast.Stmt, stmt ast.Stmt) []ast.Stmt {
	line := stmt.Line()
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		return append(out, r.assignment(s))
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			target = at(line, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: at(line, &ast.StringExpr{Value: s.Name.Method})})
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return append(out, r.assignment(at(line, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}})))
	case *ast.LocalAssignStmt:
		if len(s.Names) == 1 && len(s.Exprs) == 1 && s.LastLine() != 0 { // the parser sets that for "local function" only
			if f, ok := s.Exprs[0].(*ast.FunctionExpr); ok { // it must keep this form to be able to call itself
				return append(out, hookStatement(line, hookCharge, r.function(f)), s)
			}
		}
		r.list(s.Exprs)
	case *ast.FuncCallStmt:
		s.Expr = r.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.WhileStmt:
		exit := at(line, &ast.IfStmt{Condition: at(line, &ast.UnaryNotOpExpr{Expr: s.Condition}),
			Then: []ast.Stmt{at(line, &ast.BreakStmt{})}})
		s.Condition, s.Stmts = at(line, &ast.TrueExpr{}), r.loop(line, slices.Insert(s.Stmts, 0, ast.Stmt(exit)))
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = r.expr(s.Condition), r.loop(line, s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = r.expr(s.Condition), r.block(s.Then), r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step, s.Stmts = r.bound(s.Init), r.bound(s.Limit), r.bound(s.Step), r.loop(line, s.Stmts)
	case *ast.GenericForStmt:
		r.list(s.Exprs)
		s.Stmts = r.loop(line, s.Stmts)
	case *ast.ReturnStmt:
		r.list(s.Exprs)
	case *ast.BreakStmt:
	default:
		panic(fmt.Sprintf("%s:%d: Lua 5.1 has no goto", chunkName, line))
	}
	return append(out, stmt)
}

// discard returns a statement that evaluates value, and has no other effect.
func discard(line int, value ast.Expr) ast.Stmt {
	return at(line, &ast.DoBlockStmt{Stmts: []ast.Stmt{declare(line, "(0)", value)}})
}

func declare(line int, variable string, value ast.Expr) ast.Stmt {
	return at(line, &ast.LocalAssignStmt{Names: []string{variable}, Exprs: []ast.Expr{value}})
}

// loop rewrites the body of a loop, and avoids two bugs of the compiler. A jump back to the start goes astray if the
// loop starts with a jump. And break closes the upvalues of inner blocks only if the loop's own block has one.
func (r *rewriter) loop(line int, stmts []ast.Stmt) []ast.Stmt {
	before := r.functions
	body := r.block(stmts)
	if r.functions == before {
		return slices.Insert(body, 0, discard(line, literal(line, 0)))
	}
	capture := at(line, &ast.FunctionExpr{ParList: &ast.ParList{},
		Stmts: []ast.Stmt{at(line, &ast.ReturnStmt{Exprs: []ast.Expr{name(line, "(loop)")}})}})
	return slices.Insert(body, 0, declare(line, "(loop)", literal(line, 0)), discard(line, capture))
}

func (r *rewriter) bound(e ast.Expr) ast.Expr {
	if _, constant := e.(*ast.NumberExpr); constant || e == nil {
		return r.expr(e)
	}
	return callHook(e.Line(), hookNumber, r.expr(e))
}

func (r *rewriter) assignment(s *ast.AssignStmt) ast.Stmt {
	line := s.Line()
	r.list(s.Lhs)
	r.list(s.Rhs)
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		if field, ok := s.Lhs[0].(*ast.AttrGetExpr); ok {
			return hookStatement(line, hookSet, field.Object, field.Key, s.Rhs[0])
		}
	}
	// All operands are evaluated into temporaries first, and the targets are assigned from right to left. Even a single
	// variable needs that: for p = f(p), the compiler would overwrite a function's last parameter before it is read.
	operands := at(line, &ast.LocalAssignStmt{})
	temporary := func() ast.Expr {
		operands.Names = append(operands.Names, fmt.Sprintf("(%d)", len(operands.Names)))
		return name(line, operands.Names[len(operands.Names)-1])
	}
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			operands.Exprs = append(operands.Exprs, field.Object, field.Key)
			field.Object, field.Key = temporary(), temporary()
		}
	}
	operands.Exprs = append(operands.Exprs, s.Rhs...)
	var stores []ast.Stmt
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			stores = append(stores, hookStatement(line, hookSet, field.Object, field.Key, temporary()))
		} else {
			stores = append(stores, at(line, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{temporary()}}))
		}
	}
	stores = append(stores, operands)
	slices.Reverse(stores)
	return at(line, &ast.DoBlockStmt{Stmts: stores})
}

func (r *rewriter) list(exprs []ast.Expr) {
	for i := range exprs {
		exprs[i] = r.expr(exprs[i])
	}
}

// function rewrites the body of f, and returns the size of a closure of it.
func (r *rewriter) function(f *ast.FunctionExpr) ast.Expr {
	before := r.names
	r.functions++
	f.Stmts = r.block(f.Stmts)
	return literal(f.Line(), closureBytes+upvalueBytes*min(r.names-before, 255))
}

// constructor rewrites a table constructor. The compiler stores listed fields in groups. It misplaces them if a keyed
// field or a call with several results directly follows a full group, or if there are more than 511 groups.
func (r *rewriter) constructor(e *ast.TableExpr) ast.Expr {
	line := e.Line()
	var keyed, listed []*ast.Field
	var spread []ast.Expr
	for i, f := range e.Fields {
		if f.Value = r.expr(f.Value); i == len(e.Fields)-1 && f.Key == nil && expands(f.Value) {
			spread, e.Fields = []ast.Expr{f.Value}, e.Fields[:i]
			break
		}
		if truncate(f.Value); f.Key == nil {
			listed = append(listed, f)
			continue
		}
		if _, constant := f.Key.(*ast.StringExpr); !constant {
			f.Key = callHook(line, hookKey, r.expr(f.Key))
		}
		keyed = append(keyed, f)
	}
	if len(listed) > 500*lua.FieldsPerFlush {
		panic(fmt.Sprintf("%s:%d: too many items in a constructor", chunkName, line))
	}
	if len(listed) >= lua.FieldsPerFlush {
		e.Fields = slices.Concat(keyed, listed)
		if last := len(e.Fields) - 1; spread != nil && len(listed)%lua.FieldsPerFlush == 0 {
			spread, e.Fields = []ast.Expr{e.Fields[last].Value, spread[0]}, e.Fields[:last]
		}
	}
	if spread != nil {
		e.Fields = append(e.Fields, &ast.Field{Value: at(line, &ast.FuncCallExpr{Func: name(line, hookSpread), Args: spread})})
	}
	return callHook(line, hookTable, e, literal(line, len(keyed)), literal(line, len(listed)+len(spread)))
}

func (r *rewriter) expr(expr ast.Expr) ast.Expr {
	if expr == nil {
		return nil
	}
	line := expr.Line()
	r.descend(line)
	defer func() { r.depth-- }()
	switch e := expr.(type) {
	case *ast.StringConcatOpExpr:
		var operands []ast.Expr
		for ; e != nil; e, _ = expr.(*ast.StringConcatOpExpr) {
			operands, expr = append(operands, r.expr(e.Lhs)), e.Rhs
		}
		return callHook(line, hookConcat, append(operands, r.expr(expr))...)
	case *ast.TableExpr:
		return r.constructor(e)
	case *ast.FunctionExpr:
		return callHook(line, hookCharge, r.function(e), e)
	case *ast.IdentExpr:
		r.names++
	case *ast.NumberExpr:
		if n, ok := parseNumber(e.Value); ok && e.Value[0] == '0' { // the interpreter would read 010 as octal
			e.Value = strconv.FormatFloat(n, 'g', -1, 64)
		}
	case *ast.AttrGetExpr:
		e.Object, e.Key = r.expr(e.Object), r.expr(e.Key)
	case *ast.FuncCallExpr:
		e.Func, e.Receiver = r.expr(e.Func), r.expr(e.Receiver)
		r.list(e.Args)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs), r.expr(e.Rhs)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.TrueExpr, *ast.FalseExpr, *ast.NilExpr, *ast.StringExpr, *ast.Comma3Expr:
	default:
		panic(fmt.Sprintf("%s:%d: unsupported expression", chunkName, line))
	}
	return expr
}
