package lua

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// The interpreter has no allocation hook. Therefore every construct that allocates is rewritten into a call of one of
// these functions, which charge the script first, and so is every operator that the interpreter gets wrong. They are
// locals of an enclosing function, under names that no script can spell. VM.hooks has them in the same order.
const (
	hookConcat  = "(concat)"  // a .. b .. c
	hookSet     = "(set)"     // t[k] = v
	hookTable   = "(table)"   // {...}
	hookHold    = "(hold)"    // the first operands of a long {...}
	hookCharge  = "(charge)"  // function() end, with its size
	hookNumber  = "(number)"  // the bounds of a for loop, which Lua 5.1 converts from strings
	hookLength  = "(length)"  // #t
	hookFormula = "(formula)" // a * b % c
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
		at(1, &ast.LocalAssignStmt{Names: []string{hookConcat, hookSet, hookTable, hookHold, hookCharge, hookNumber,
			hookLength, hookFormula},
			Exprs: []ast.Expr{at(1, &ast.Comma3Expr{})}}),
		at(1, &ast.ReturnStmt{Exprs: []ast.Expr{at(0, &ast.FuncCallExpr{Func: main, AdjustRet: true})}}), // no line of the script
	}
}

type rewriter struct {
	depth     int
	functions int      // seen so far
	names     int      // identifiers seen so far; those within a function bound the number of its upvalues
	locals    []string // in scope, of the current function only
}

// isLocal reports whether e is a local variable of the current function. Lua reads such an operand only when it applies
// the operator, so t[i] = f() and i * f() see a change that f makes to i. The hooks must read it as late.
func (r *rewriter) isLocal(e ast.Expr) bool {
	variable, ok := e.(*ast.IdentExpr)
	return ok && slices.Contains(r.locals, variable.Value)
}

func at[N ast.PositionHolder](line int, node N) N {
	node.SetLine(line)
	node.SetLastLine(line)
	return node
}

func name(line int, text string) ast.Expr { return at(line, &ast.IdentExpr{Value: text}) }

// literal spells a number such that the compiler reads it correctly. It would read 010 as octal, and -0 as an integer.
func literal(line int, n float64) ast.Expr {
	text := strconv.FormatFloat(n, 'g', -1, 64)
	if n == 0 {
		text += ".0"
	}
	return at(line, &ast.NumberExpr{Value: text})
}

func constant(e ast.Expr) (n float64, ok bool) {
	if numeral, isNumeral := e.(*ast.NumberExpr); isNumeral {
		return parseNumber(numeral.Value)
	}
	return 0, false
}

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

// call returns a call of a hook that passes one value for each argument, and yields one value.
func (r *rewriter) call(line int, hook string, args ...ast.Expr) *ast.FuncCallExpr {
	truncate(args[len(args)-1])
	r.names++
	return at(line, &ast.FuncCallExpr{Func: name(line, hook), Args: args, AdjustRet: true})
}

func (r *rewriter) callStatement(line int, hook string, args ...ast.Expr) ast.Stmt {
	return at(line, &ast.FuncCallStmt{Expr: r.call(line, hook, args...)})
}

func (r *rewriter) descend(line int) {
	r.depth++
	if r.depth > nestingMax {
		panic(fmt.Sprintf("%s:%d: chunk has too many syntax levels", chunkName, line))
	}
}

func (r *rewriter) block(stmts []ast.Stmt) []ast.Stmt {
	outer := len(r.locals)
	stmts = r.statements(stmts)
	r.locals = r.locals[:outer]
	return stmts
}

func (r *rewriter) statements(stmts []ast.Stmt) (out []ast.Stmt) {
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
				r.declare(line, s.Names)
				return append(out, r.callStatement(line, hookCharge, r.function(f)), s)
			}
		}
		r.list(s.Exprs)
		r.declare(line, s.Names)
	case *ast.FuncCallStmt:
		s.Expr = r.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.WhileStmt:
		exit := at(line, &ast.IfStmt{Condition: at(line, &ast.UnaryNotOpExpr{Expr: s.Condition}),
			Then: []ast.Stmt{at(line, &ast.BreakStmt{})}})
		s.Condition, s.Stmts = at(line, &ast.TrueExpr{}), r.loop(line, slices.Insert(s.Stmts, 0, ast.Stmt(exit)), nil)
	case *ast.RepeatStmt:
		s.Stmts = r.loop(line, s.Stmts, &s.Condition)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = r.expr(s.Condition), r.block(s.Then), r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step, s.Stmts = r.bound(s.Init), r.bound(s.Limit), r.bound(s.Step), r.loop(line, s.Stmts, nil, s.Name)
	case *ast.GenericForStmt:
		r.list(s.Exprs)
		s.Stmts = r.loop(line, s.Stmts, nil, s.Names...)
		if len(s.Exprs) > 1 || !expands(s.Exprs[0]) { // the compiler would adjust these to the number of variables, not to 3
			state := at(line, &ast.LocalAssignStmt{Names: []string{"(0)", "(1)", "(2)"}, Exprs: s.Exprs})
			s.Exprs = []ast.Expr{name(line, "(0)"), name(line, "(1)"), name(line, "(2)")}
			stmt = at(line, &ast.DoBlockStmt{Stmts: []ast.Stmt{state, s}})
		}
	case *ast.ReturnStmt:
		r.list(s.Exprs)
	case *ast.BreakStmt:
	default:
		panic(fmt.Sprintf("%s:%d: Lua 5.1 has no goto", chunkName, line))
	}
	return append(out, stmt)
}

// declare brings local variables into scope. Lua's limit on them also bounds the time of isLocal.
func (r *rewriter) declare(line int, variables []string) {
	r.locals = append(r.locals, variables...)
	if len(r.locals) > 200 {
		panic(fmt.Sprintf("%s:%d: too many local variables", chunkName, line))
	}
}

// discard returns a statement that evaluates value, and has no other effect.
func discard(line int, value ast.Expr) ast.Stmt {
	return at(line, &ast.DoBlockStmt{Stmts: []ast.Stmt{local(line, "(0)", value)}})
}

func local(line int, variable string, value ast.Expr) ast.Stmt {
	return at(line, &ast.LocalAssignStmt{Names: []string{variable}, Exprs: []ast.Expr{value}})
}

// loop rewrites the body of a loop, and the condition after until if there is one. It avoids two bugs of the compiler. A
// jump back to the start goes astray if the loop starts with a jump. And break closes the upvalues of inner blocks only
// if the loop's own block has one.
func (r *rewriter) loop(line int, stmts []ast.Stmt, until *ast.Expr, variables ...string) []ast.Stmt {
	before, outer := r.functions, len(r.locals)
	r.declare(line, variables)
	body := r.statements(stmts)
	if until != nil {
		*until = r.expr(*until)
	}
	r.locals = r.locals[:outer]
	if r.functions == before {
		return slices.Insert(body, 0, discard(line, at(line, &ast.NilExpr{})))
	}
	capture := at(line, &ast.FunctionExpr{ParList: &ast.ParList{},
		Stmts: []ast.Stmt{at(line, &ast.ReturnStmt{Exprs: []ast.Expr{name(line, "(loop)")}})}})
	return slices.Insert(body, 0, local(line, "(loop)", at(line, &ast.NilExpr{})), discard(line, capture))
}

func (r *rewriter) bound(e ast.Expr) ast.Expr {
	e = r.expr(e)
	if _, isConstant := constant(e); isConstant || e == nil {
		return e
	}
	return r.call(e.Line(), hookNumber, e)
}

// isPlain reports whether e consists of variables, constants and arithmetic, and so changes no variable.
func isPlain(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.ArithmeticOpExpr:
		return isPlain(e.Rhs) && isPlain(e.Lhs)
	case *ast.IdentExpr, *ast.NumberExpr, *ast.StringExpr, *ast.TrueExpr, *ast.FalseExpr, *ast.NilExpr:
		return true
	}
	return false
}

func (r *rewriter) assignment(s *ast.AssignStmt) ast.Stmt {
	line := s.Line()
	r.list(s.Lhs)
	r.list(s.Rhs)
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		field, isField := s.Lhs[0].(*ast.AttrGetExpr)
		if _, isSum := s.Rhs[0].(*ast.ArithmeticOpExpr); !isField && isSum {
			return s
		}
		if isField && ((isPlain(field.Key) && isPlain(s.Rhs[0])) || (!r.isLocal(field.Object) && !r.isLocal(field.Key))) {
			return r.callStatement(line, hookSet, field.Object, field.Key, s.Rhs[0])
		}
	}
	// All operands are evaluated into temporaries first, and the targets are assigned from right to left. Even a single
	// variable needs that: for p = f(p), the compiler would overwrite a function's last parameter before it is read.
	operands := at(line, &ast.LocalAssignStmt{})
	temporary := func() ast.Expr {
		operands.Names = append(operands.Names, fmt.Sprintf("(%d)", len(operands.Names)))
		return name(line, operands.Names[len(operands.Names)-1])
	}
	lastAssigned := map[string]int{}
	for i, target := range s.Lhs {
		if variable, ok := target.(*ast.IdentExpr); ok {
			lastAssigned[variable.Value] = i
		}
	}
	for i, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			for _, operand := range []*ast.Expr{&field.Object, &field.Key} {
				if !r.isLocal(*operand) || lastAssigned[(*operand).(*ast.IdentExpr).Value] > i {
					operands.Exprs = append(operands.Exprs, *operand)
					*operand = temporary()
				}
			}
		}
	}
	operands.Exprs = append(operands.Exprs, s.Rhs...)
	var stores []ast.Stmt
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			stores = append(stores, r.callStatement(line, hookSet, field.Object, field.Key, temporary()))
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
	before, outer := r.names, r.locals
	r.functions, r.locals = r.functions+1, nil
	r.declare(f.Line(), f.ParList.Names)
	f.Stmts, r.locals = r.statements(f.Stmts), outer
	return literal(f.Line(), float64(closureBytes+upvalueBytes*min(r.names-before, 255)))
}

// The kinds of fields in a constructor.
const (
	fieldListed  = 'v' // a value
	fieldKeyed   = 'k' // a key and a value
	fieldSwapped = 's' // a value and a key
	fieldSpread  = '*' // any number of values; only the last field
)

// holdSize is the number of operands from which a constructor passes them to hookHold.
const holdSize = 16

// constructor rewrites a table constructor into (table)((hold)(...) or (hold)(...) or "fields", ...). In "fields", a
// space follows those that hookHold receives. A computed key also ends a group, because if it is invalid, the later
// fields must not be evaluated.
func (r *rewriter) constructor(e *ast.TableExpr) ast.Expr {
	line, held := e.Line(), 0
	var fields []byte
	var operands, groups []ast.Expr
	var spread ast.Expr
	for i, f := range e.Fields {
		key, value, isLast := r.expr(f.Key), r.expr(f.Value), i == len(e.Fields)-1
		keyFromEnd := 1
		switch {
		case key == nil && isLast && expands(value):
			fields, spread = append(fields, fieldSpread), value
		case key == nil:
			fields, operands = append(fields, fieldListed), append(operands, value)
		case r.isLocal(key):
			fields, operands = append(fields, fieldSwapped), append(operands, value, key)
		default:
			fields, operands, keyFromEnd = append(fields, fieldKeyed), append(operands, key, value), 2
		}
		var check ast.Expr = at(line, &ast.NilExpr{})
		_, isName := key.(*ast.StringExpr)
		isComputed := key != nil && !isName
		if isComputed {
			check = literal(line, float64(-keyFromEnd))
		}
		if !isLast && (isComputed || len(operands) >= holdSize) {
			groups = append(groups, r.call(line, hookHold, slices.Insert(operands, 0, check)...))
			operands, held = nil, len(fields)
		}
	}
	var first ast.Expr = at(line, &ast.StringExpr{Value: string(slices.Insert(fields, held, ' '))})
	for _, group := range slices.Backward(groups) {
		first = at(line, &ast.LogicalOpExpr{Operator: "or", Lhs: group, Rhs: first})
	}
	call := r.call(line, hookTable, slices.Insert(operands, 0, first)...)
	if spread != nil {
		call.Args = append(call.Args, spread)
	}
	return call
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
		return r.call(line, hookConcat, append(operands, r.expr(expr))...)
	case *ast.TableExpr:
		return r.constructor(e)
	case *ast.FunctionExpr:
		return r.call(line, hookCharge, r.function(e), e)
	case *ast.IdentExpr:
		r.names++
	case *ast.NumberExpr:
		n, ok := constant(e)
		if !ok {
			panic(fmt.Sprintf("%s:%d: malformed number near '%s'", chunkName, line, e.Value))
		}
		return literal(line, n)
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
		return r.arithmetic(r.fold(e))
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expr(e.Expr)
		if n, ok := constant(e.Expr); ok {
			return literal(line, -n)
		}
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		return r.call(line, hookLength, r.expr(e.Expr))
	case *ast.TrueExpr, *ast.FalseExpr, *ast.NilExpr, *ast.StringExpr, *ast.Comma3Expr:
	default:
		panic(fmt.Sprintf("%s:%d: unsupported expression", chunkName, line))
	}
	return expr
}
