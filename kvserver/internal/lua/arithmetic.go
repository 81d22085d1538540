package lua

import (
	"math"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The interpreter's % is fmod, its ^ is inexact, and it turns every result of -0 into 0. Arithmetic therefore runs in
// hookFormula. A call takes as long as several operators, so one call evaluates a whole expression where it can.
//
// The last argument of that call is its formula, with three bytes for each operator: the symbol, and the positions of the
// two operands. A position is that of an argument, counted from zero, or else resultsBase plus the number of an earlier
// operator.
const (
	operatorsMax = 8
	resultsBase  = operatorsMax + 1
)

var events = map[byte]string{'+': "__add", '-': "__sub", '*': "__mul", '/': "__div", '%': "__mod", '^': "__pow"}

func apply(symbol byte, a, b float64) float64 {
	switch symbol {
	case '+':
		return a + b
	case '-':
		return a - b
	case '*':
		return a * b
	case '/':
		return a / b
	case '%':
		return a - float64(math.Floor(a/b)*b)
	}
	return pow(a, b)
}

// fold rewrites the operands of an arithmetic expression, and folds constants exactly where Lua does. That matters
// because both compilers keep only the first of 0 and -0 among the constants of a function.
func (r *rewriter) fold(expr ast.Expr) ast.Expr {
	e, ok := expr.(*ast.ArithmeticOpExpr)
	if !ok {
		return r.expr(expr)
	}
	r.descend(e.Line())
	e.Lhs, e.Rhs = r.fold(e.Lhs), r.fold(e.Rhs)
	r.depth--
	a, constantA := constant(e.Lhs)
	if b, constantB := constant(e.Rhs); constantA && constantB && (b != 0 || e.Operator != "/") {
		if n := apply(e.Operator[0], a, b); !math.IsNaN(n) {
			return literal(e.Line(), n)
		}
	}
	return e
}

// isSafe reports whether e is a constant, sum or difference that cannot be -0. The interpreter gets those right.
func isSafe(e ast.Expr) bool {
	sum, ok := e.(*ast.ArithmeticOpExpr)
	if !ok {
		n, _ := constant(e)
		return n != 0
	}
	switch sum.Operator {
	case "+":
		return isSafe(sum.Rhs) || isSafe(sum.Lhs)
	case "-":
		n, _ := constant(sum.Rhs)
		return n != 0 || isSafe(sum.Lhs)
	}
	return false
}

// arithmetic replaces the operators of a folded expression with calls.
func (r *rewriter) arithmetic(expr ast.Expr) ast.Expr {
	e, ok := expr.(*ast.ArithmeticOpExpr)
	if !ok {
		return expr
	}
	if isSafe(e) {
		e.Lhs, e.Rhs = r.arithmetic(e.Lhs), r.arithmetic(e.Rhs)
		return e
	}
	f := formula{rewriter: r}
	f.operator(e)
	for _, late := range f.late {
		f.code[late.at] = byte(len(f.arguments))
		f.arguments = append(f.arguments, late.operand)
	}
	return r.call(e.Line(), hookFormula, append(f.arguments, at(e.Line(), &ast.StringExpr{Value: string(f.code)}))...)
}

// formula builds one call of hookFormula.
type formula struct {
	*rewriter
	operators int
	code      []byte
	arguments []ast.Expr
	late      []lateOperand
}

// lateOperand is a constant or a local variable. Lua loads those last, the right one first.
type lateOperand struct {
	operand ast.Expr
	at      int // its place in formula.code
}

// operator adds e, and returns the position of its result.
func (f *formula) operator(e *ast.ArithmeticOpExpr) byte {
	f.operators++
	// The operators on the left must not be put off if the right side has effects.
	left, lateLeft := f.operand(e.Lhs, isPlain(e.Rhs))
	right, lateRight := f.operand(e.Rhs, true)
	f.code = append(f.code, e.Operator[0], left, right)
	if lateRight {
		f.late = append(f.late, lateOperand{e.Rhs, len(f.code) - 1})
	}
	if lateLeft {
		f.late = append(f.late, lateOperand{e.Lhs, len(f.code) - 2})
	}
	return byte(resultsBase + len(f.code)/3 - 1)
}

func (f *formula) operand(e ast.Expr, mayInclude bool) (position byte, late bool) {
	if inner, ok := e.(*ast.ArithmeticOpExpr); ok && mayInclude && f.operators < operatorsMax {
		return f.operator(inner), false
	}
	if _, isConstant := e.(*ast.NumberExpr); isConstant || f.isLocal(e) {
		return 0, true
	}
	f.arguments = append(f.arguments, f.arithmetic(e))
	return byte(len(f.arguments) - 1), false
}

// evaluate is hookFormula.
func (v *VM) evaluate(L *lua.LState) int {
	v.left.Steps += 3 // the call has taken at least that many instructions more than one operator
	count := L.GetTop() - 1
	code := L.Get(count + 1).(lua.LString)
	var numbers [resultsBase + operatorsMax]float64
	for i := range count {
		n, ok := toNumber(L.Get(i + 1))
		if !ok {
			return evaluateObjects(L, string(code))
		}
		numbers[i] = n
	}
	var result float64
	for i := resultsBase; code != ""; i, code = i+1, code[3:] {
		result = apply(code[0], numbers[code[1]], numbers[code[2]])
		numbers[i] = result
	}
	L.Push(lua.LNumber(result))
	return 1
}

func evaluateObjects(L *lua.LState, code string) int {
	L.SetTop(resultsBase)
	for ; code != ""; code = code[3:] {
		pushArithmetic(L, code[0], L.Get(int(code[1])+1), L.Get(int(code[2])+1))
	}
	return 1
}

func pushArithmetic(L *lua.LState, symbol byte, left, right lua.LValue) int {
	a, okA := toNumber(left)
	if b, okB := toNumber(right); okA && okB {
		return push(L, lua.LNumber(apply(symbol, a, b)))
	}
	callBinary(L, events[symbol], "perform arithmetic on", left, right, okA)
	return 1
}

// stringArithmetic returns metamethods for the operators that the interpreter still applies. They replace its
// conversion of strings, which reads "010" as 8.
func stringArithmetic() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"__unm": func(L *lua.LState) int { return push(L, lua.LNumber(-checkNumber(L, 1))) },
		"__add": func(L *lua.LState) int { return pushArithmetic(L, '+', L.Get(1), L.Get(2)) },
		"__sub": func(L *lua.LState) int { return pushArithmetic(L, '-', L.Get(1), L.Get(2)) },
	}
}
