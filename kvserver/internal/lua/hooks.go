package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The interpreter stores t[n] in an array of n elements if n is below this process-wide setting. With the default, one
// key such as a date would take hundreds of megabytes.
func init() { lua.MaxArrayIndex = 1 << 20 }

// shape records for which parts of a table the script has been charged.
type shape struct {
	slots            int // the interpreter's array part has no gaps, so it is as long as the highest index
	strings, objects bool
}

// arrayIndex returns the position of key in a table's array part, or zero if it belongs into the hash part.
func arrayIndex(key lua.LValue) int {
	if n, ok := key.(lua.LNumber); ok && n >= 1 && n < lua.LNumber(lua.MaxArrayIndex) && n == lua.LNumber(int(n)) {
		return int(n)
	}
	return 0
}

func refuseChange(L *lua.LState) int {
	L.RaiseError("Attempt to modify a readonly table")
	return 0
}

// checkWritable raises an error if t is shared between scripts.
func (v *VM) checkWritable(L *lua.LState, t *lua.LTable) {
	if t == L.Env || t.Metatable == lua.LValue(v.readOnly) {
		refuseChange(L)
	}
}

// store is rawset.
func (v *VM) store(L *lua.LState, t *lua.LTable, key, value lua.LValue) {
	v.checkWritable(L, t)
	if key != lua.LNil && t.RawGet(key) == lua.LNil {
		if value == lua.LNil {
			return
		}
		v.grow(t, key)
	}
	if n, ok := value.(lua.LNumber); ok {
		value = n // the interpreter's own copy would keep a block of other numbers alive
	}
	L.RawSet(t, key, value)
}

// grow charges for a new key of t.
func (v *VM) grow(t *lua.LTable, key lua.LValue) {
	if v.shapes == nil {
		v.shapes = map[*lua.LTable]shape{}
	}
	s, known := v.shapes[t]
	if !known {
		v.charge(entryBytes)
	}
	index := arrayIndex(key)
	if key == lua.LNumber(lua.MaxArrayIndex) && t.RawGetInt(lua.MaxArrayIndex-1) != lua.LNil {
		v.abort(ErrMemory) // the length of the list would be wrong
	}
	_, isString := key.(lua.LString)
	switch {
	case index > 0 && index <= s.slots:
		return
	case index > 0:
		slots := max(index, arrayBytes/slotBytes)
		v.charge(slotBytes * (slots - s.slots))
		s.slots = slots
	case isString && !s.strings:
		v.charge(hashBytes)
		s.strings = true
	case !isString && !s.objects:
		// This part starts out as large as the one for strings.
		size := smallBytes
		for k, _ := t.Next(lua.LNil); k != lua.LNil; k, _ = t.Next(k) {
			size += slotBytes
		}
		v.charge(size)
		s.objects = true
	default:
		v.charge(entryBytes)
	}
	v.shapes[t] = s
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
		case handler.Type() == lua.LTFunction:
			L.Call(push(L, handler, target, key, value)-1, 0)
			return 0
		}
		target = handler
	}
	L.RaiseError("loop in settable")
	return 0
}

// table charges for the result of a constructor, whose size the source bounds.
func (v *VM) table(L *lua.LState) int {
	t, keyed, listed := L.CheckTable(1), L.CheckInt(2), L.CheckInt(3)
	size := tableBytes
	if listed > 0 {
		size += slotBytes * listed
	}
	if keyed > 0 {
		size += smallBytes + entryBytes*keyed
	}
	v.charge(size)
	return push(L, t)
}

// spread charges for the values that the last field of a constructor expands to, and returns them.
func (v *VM) spread(L *lua.LState) int {
	v.charge(slotBytes * L.GetTop())
	return L.GetTop()
}

// key charges for a computed key of a constructor.
func (v *VM) key(L *lua.LState) int {
	v.charge(arrayBytes + slotBytes*arrayIndex(L.Get(1)))
	return 1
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
