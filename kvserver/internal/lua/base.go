package lua

import (
	"sort"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// baseLibrary returns the global functions. None of them loads code or reaches outside the script.
func (v *VM) baseLibrary(L *lua.LState) map[string]lua.LGFunction {
	nextPair, nextElement := L.NewFunction(next), L.NewFunction(func(L *lua.LState) int {
		i := lua.LNumber(checkInt(L, 2) + 1)
		if value := L.CheckTable(1).RawGet(i); value != lua.LNil {
			return push(L, i, value)
		}
		return 0
	})
	return map[string]lua.LGFunction{
		"assert": func(L *lua.LState) int {
			if lua.LVAsBool(L.CheckAny(1)) {
				return L.GetTop()
			}
			message := "assertion failed!"
			if L.Get(2) != lua.LNil {
				message = checkText(L, 2)
			}
			L.RaiseError("%s", message)
			return 0
		},
		"collectgarbage": func(L *lua.LState) int { return push(L, lua.LNumber(0)) },
		"error":          raise,
		"getmetatable":   func(L *lua.LState) int { return push(L, L.GetMetatable(L.CheckAny(1))) },
		"ipairs":         func(L *lua.LState) int { return push(L, nextElement, L.CheckTable(1), lua.LNumber(0)) },
		"next":           next,
		"pairs":          func(L *lua.LState) int { return push(L, nextPair, L.CheckTable(1), lua.LNil) },
		"pcall":          v.pcall,
		"rawequal":       func(L *lua.LState) int { return push(L, lua.LBool(L.CheckAny(1) == L.CheckAny(2))) },
		"rawget":         func(L *lua.LState) int { return push(L, L.CheckTable(1).RawGet(L.CheckAny(2))) },
		"rawset": func(L *lua.LState) int {
			v.store(L, L.CheckTable(1), L.CheckAny(2), L.CheckAny(3))
			return push(L, L.Get(1))
		},
		"select":       selectArguments,
		"setmetatable": v.setMetatable,
		"tonumber":     tonumber,
		"tostring":     v.tostring,
		"type":         func(L *lua.LState) int { return push(L, lua.LString(L.CheckAny(1).Type().String())) },
		"unpack":       v.unpack,
		"xpcall":       v.xpcall,
	}
}

func next(L *lua.LState) int {
	key, value := L.CheckTable(1).Next(L.Get(2))
	if key == lua.LNil {
		return push(L, key)
	}
	return push(L, key, value)
}

func raise(L *lua.LState) int {
	value, level := L.Get(1), optionalInt(L, 2, 1)
	if text, ok := toText(value); ok && level > 0 {
		if where := L.Where(min(level, framesMax)); strings.HasPrefix(where, chunkName) {
			value = lua.LString(where + " " + text)
		}
	}
	L.Error(value, 0)
	return 0
}

// try is protect within a script: it passes on an abort, and charges for the message of an error.
func (v *VM) try(f lua.LValue, args []lua.LValue) (results []lua.LValue, raised lua.LValue) {
	results, raised = v.protect(f, args)
	if v.aborted != nil {
		v.abort(v.aborted)
	}
	v.step(len(args) + len(results))
	if raised != nil {
		v.step(100) // a panic is slow
		text, _ := toText(raised)
		v.charge(stringBytes + len(text))
	}
	return results, raised
}

func (v *VM) pcall(L *lua.LState) int {
	results, raised := v.try(L.CheckAny(1), arguments(L, 2))
	if raised == nil {
		return push(L, lua.LTrue) + push(L, results...)
	}
	if t, ok := raised.(*lua.LTable); ok && t.RawGetString("err").Type() == lua.LTString {
		raised = t.RawGetString("err") // as in Redis, the error of redis.call is caught as a string
	}
	return push(L, lua.LFalse, raised)
}

func (v *VM) xpcall(L *lua.LState) int {
	handler := L.CheckAny(2)
	results, raised := v.try(L.Get(1), nil)
	if raised == nil {
		return push(L, lua.LTrue) + push(L, results...)
	}
	if results, raised = v.try(handler, []lua.LValue{raised}); raised != nil {
		return push(L, lua.LFalse, lua.LString("error in error handling"))
	}
	return push(L, lua.LFalse, append(results, lua.LNil)[0])
}

func selectArguments(L *lua.LState) int {
	count := L.GetTop() - 1
	if L.Get(1) == lua.LString("#") {
		return push(L, lua.LNumber(count))
	}
	first := checkInt(L, 1)
	if first < 0 {
		first += count + 1
	}
	if first < 1 {
		L.ArgError(1, "index out of range")
	}
	return max(count-first+1, 0)
}

func (v *VM) setMetatable(L *lua.LState) int {
	t := L.CheckTable(1)
	L.CheckTypes(2, lua.LTNil, lua.LTTable)
	if v.checkWritable(L, t); L.GetMetaField(t, "__metatable") != lua.LNil {
		L.RaiseError("cannot change a protected metatable")
	}
	t.Metatable = L.Get(2)
	return push(L, t)
}

func tonumber(L *lua.LState) int {
	base := optionalInt(L, 2, 10)
	if base == 10 {
		if n, ok := toNumber(L.CheckAny(1)); ok {
			return push(L, lua.LNumber(n))
		}
		return push(L, lua.LNil)
	}
	if base < 2 || base > 36 {
		L.ArgError(2, "base out of range")
	}
	digits := strings.Trim(checkText(L, 1), spaces)
	if base == 16 {
		digits = strings.TrimPrefix(strings.TrimPrefix(digits, "0x"), "0X")
	}
	if n, err := strconv.ParseUint(digits[:min(len(digits), 1024)], base, 64); err == nil {
		return push(L, lua.LNumber(n))
	}
	return push(L, lua.LNil)
}

func (v *VM) tostring(L *lua.LState) int {
	value := L.CheckAny(1)
	if handler := L.GetMetaField(value, "__tostring"); handler != lua.LNil {
		L.Call(push(L, handler, value)-1, 1)
		return 1
	}
	text, ok := toText(value)
	if !ok {
		text = value.String()
	}
	v.charge(2 * stringBytes)
	return push(L, lua.LString(text))
}

func (v *VM) unpack(L *lua.LState) int {
	t := L.CheckTable(1)
	first, last := optionalInt(L, 2, 1), optionalInt(L, 3, t.Len())
	if last-first >= registersMax {
		L.RaiseError("too many results to unpack")
	}
	v.step(max(last-first, 0))
	for i := first; i <= last; i++ {
		L.Push(t.RawGet(lua.LNumber(i)))
	}
	return max(last-first+1, 0)
}

func (v *VM) tableLibrary() map[string]lua.LGFunction {
	return map[string]lua.LGFunction{
		"concat": v.join, "insert": v.insert, "remove": v.remove, "sort": v.sort,
		"getn": func(L *lua.LState) int { return push(L, lua.LNumber(L.CheckTable(1).Len())) },
		"maxn": func(L *lua.LState) int {
			t, highest := L.CheckTable(1), lua.LNumber(0)
			for key, _ := t.Next(lua.LNil); key != lua.LNil; key, _ = t.Next(key) {
				if n, ok := key.(lua.LNumber); ok {
					highest = max(highest, n)
				}
				v.step(1)
			}
			return push(L, highest)
		},
	}
}

func (v *VM) join(L *lua.LState) int {
	t, separator := L.CheckTable(1), ""
	if L.Get(2) != lua.LNil {
		separator = checkText(L, 2)
	}
	out := buffer{vm: v}
	for i, last := optionalInt(L, 3, 1), optionalInt(L, 4, t.Len()); i <= last; i++ {
		v.step(1)
		element := t.RawGet(lua.LNumber(i))
		text, ok := toText(element)
		if !ok {
			L.RaiseError("invalid value (%s) at index %d in table for 'concat'", element.Type(), i)
		}
		if out.add(text); i < last {
			out.add(separator)
		}
	}
	return push(L, out.value())
}

func (v *VM) insert(L *lua.LState) int {
	t := L.CheckTable(1)
	end := t.Len() + 1
	position := end
	switch L.GetTop() {
	case 2:
	case 3:
		position = checkInt(L, 2)
	default:
		L.RaiseError("wrong number of arguments to 'insert'")
	}
	if position >= 1 && position < end {
		v.checkWritable(L, t)
		v.grow(t, lua.LNumber(end))
		v.step((end - position) / 16)
		t.Insert(position, L.Get(3))
		if t.RawGetInt(end+1) == lua.LNil {
			t.Remove(end + 1) // Insert has added a slot even if there was a spare one
		}
		return 0
	}
	v.store(L, t, lua.LNumber(position), L.Get(-1))
	return 0
}

func (v *VM) remove(L *lua.LState) int {
	t := L.CheckTable(1)
	v.checkWritable(L, t)
	last := t.Len()
	position := optionalInt(L, 2, last)
	if position < 1 || position > last {
		return 0
	}
	v.step((last - position) / 16)
	return push(L, t.Remove(position))
}

func (v *VM) sort(L *lua.LState) int {
	t, order := L.CheckTable(1), L.Get(2)
	v.checkWritable(L, t)
	if order != lua.LNil {
		L.CheckFunction(2)
	}
	v.charge(16 * t.Len())
	elements := make([]lua.LValue, t.Len())
	for i := range elements {
		elements[i] = t.RawGetInt(i + 1)
	}
	less := func(a, b lua.LValue) bool {
		if v.step(1); order == lua.LNil {
			return L.LessThan(a, b)
		}
		L.Call(push(L, order, a, b)-1, 1)
		defer L.Pop(1)
		return lua.LVAsBool(L.Get(-1))
	}
	sort.Slice(elements, func(i, j int) bool { return less(elements[i], elements[j]) })
	for i, element := range elements {
		t.RawSetInt(i+1, element)
	}
	return 0
}
