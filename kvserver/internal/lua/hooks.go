package lua

import (
	"math/bits"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// lengthOperator implements #. Lua 5.1 has no __len for tables.
func (v *VM) lengthOperator(L *lua.LState) int {
	v.left.Steps += 2 // the call has taken that many instructions more than the operator
	switch value := L.Get(1).(type) {
	case lua.LString:
		return push(L, lua.LNumber(len(value)))
	case *lua.LTable:
		return push(L, lua.LNumber(v.length(value)))
	}
	L.RaiseError("attempt to get length of a %s value", L.Get(1).Type())
	return 0
}

// set implements t[k] = v.
func (v *VM) set(L *lua.LState) int {
	target, key, value := L.Get(1), L.Get(2), L.Get(3)
	for range lua.MaxTableGetLoop {
		t, isTable := target.(*lua.LTable)
		handler := L.GetMetaField(target, "__newindex")
		switch {
		case isTable && (handler == lua.LNil || t.RawGet(key) != lua.LNil):
			v.store(L, t, key, value)
			return 0
		case handler == lua.LNil:
			L.RaiseError("attempt to index a %s value", target.Type())
		case isTable:
			v.reserve(L, t, key, false)
		}
		if handler.Type() == lua.LTFunction {
			L.Call(push(L, handler, target, key, value)-1, 0)
			return 0
		}
		target = handler
	}
	L.RaiseError("loop in settable")
	return 0
}

// hold keeps operands of a constructor for table, so that they occupy no registers. Its first argument is the position
// of a key to check, or nil.
func (v *VM) hold(L *lua.LState) int {
	if position, ok := L.Get(1).(lua.LNumber); ok {
		checkKey(L, L.Get(int(position)))
	}
	if need := len(v.held) + L.GetTop(); need > cap(v.held) {
		v.charge(slotBytes * need)
		v.held = slices.Grow(v.held, need)
	}
	for i := 2; i <= L.GetTop(); i++ {
		v.held = append(v.held, L.Get(i))
	}
	return 0
}

// table implements a constructor. Its first argument has a letter for each field, and the others are the operands that
// hold has not received.
func (v *VM) table(L *lua.LState) int {
	fields := L.CheckString(1)
	listed, spread := strings.Count(fields, string(fieldListed)), strings.Count(fields, string(fieldSpread))
	keyed := len(fields) - len(" ") - listed - spread
	held, _, _ := strings.Cut(fields, " ")
	begin := len(v.held) - 2*len(held) + strings.Count(held, string(fieldListed))
	for i := 2; i <= L.GetTop(); i++ {
		v.held = append(v.held, L.Get(i))
	}
	operands := v.held[begin:]
	v.held = v.held[:begin] // no script runs before the operands have been used

	slots := len(operands) - 2*keyed
	v.step(len(operands) / 4)
	v.charge(tableBytes + slotBytes*slots + smallBytes*min(keyed, 1))
	t := L.CreateTable(slots, keyed)
	if len(operands) == 0 {
		return push(L, t)
	}
	l := v.newLayout(t)
	l.slots, l.strings = slots, keyed > 0
	v.resize(l, roundSize(listed), roundSize(keyed))

	// Lua stores listed values in groups, which decides between {"a", [1] = "b"}.
	group, stored := make([]lua.LValue, 0, groupSize), 0
	flush := func(values []lua.LValue) {
		if stored+len(values) > l.array {
			v.resize(l, stored+len(values), len(l.nodes))
		}
		for _, value := range values {
			if n, ok := value.(lua.LNumber); ok {
				value = n // as in store
			}
			stored++
			t.RawSetInt(stored, value)
		}
	}
	for i := range len(fields) {
		if len(group) == groupSize {
			flush(group)
			group = group[:0]
		}
		switch fields[i] {
		case fieldListed:
			group, operands = append(group, operands[0]), operands[1:]
		case fieldKeyed:
			v.store(L, t, operands[0], operands[1])
			operands = operands[2:]
		case fieldSwapped:
			v.store(L, t, operands[1], operands[0])
			operands = operands[2:]
		}
	}
	flush(group)
	flush(operands)
	return push(L, t)
}

const groupSize = 50

// roundSize rounds up to four significant bits, as Lua's instruction for a constructor does with its sizes.
func roundSize(n int) int {
	shift := max(bits.Len(uint(n))-4, 0)
	return (n + 1<<shift - 1) >> shift << shift
}

// closure charges for a function, and returns it.
func (v *VM) closure(L *lua.LState) int {
	v.charge(L.CheckInt(1))
	return L.GetTop() - 1
}

func forBound(L *lua.LState) int {
	n, ok := toNumber(L.Get(1))
	if !ok {
		L.RaiseError("'for' initial value, limit and step must be numbers")
	}
	return push(L, lua.LNumber(n))
}

// concat implements a chain of the operator "..", which associates to the right.
func (v *VM) concat(L *lua.LState) int {
	for top := L.GetTop(); top > 1; top = L.GetTop() {
		first := top + 1
		for first > 1 && lua.LVCanConvToString(L.Get(first-1)) {
			first--
		}
		if first >= top {
			left, right := L.Get(top-1), L.Get(top)
			L.SetTop(top - 2)
			callBinary(L, "__concat", "concatenate", left, right, lua.LVCanConvToString(left))
			continue
		}
		parts, size := make([]string, 0, 8), stringBytes
		for i := first; i <= top; i++ {
			part, _ := toText(L.Get(i))
			parts, size = append(parts, part), size+len(part)
		}
		v.charge(size)
		L.SetTop(first - 1)
		L.Push(lua.LString(strings.Join(parts, "")))
	}
	return 1
}

// callBinary pushes the result of a binary operator's metamethod. Without one, it blames the left operand, unless that
// is valid.
func callBinary(L *lua.LState, event, verb string, left, right lua.LValue, leftValid bool) {
	for _, operand := range []lua.LValue{left, right} {
		if handler := L.GetMetaField(operand, event); handler != lua.LNil && operand.Type() != lua.LTString {
			L.Call(push(L, handler, left, right)-1, 1)
			return
		}
	}
	if leftValid {
		left = right
	}
	L.RaiseError("attempt to %s a %s value", verb, left.Type())
}
