package lua

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// baseLibrary returns the global functions. None of them loads code or reaches outside the script.
func (v *VM) baseLibrary(L *lua.LState) map[string]lua.LGFunction {
	nextPair, nextElement := L.NewFunction(v.next), L.NewFunction(func(L *lua.LState) int {
		i := checkInt(L, 2) + 1
		if value := element(L.CheckTable(1), i); value != lua.LNil {
			return push(L, lua.LNumber(i), value)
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
			L.Error(lua.LString(v.where(L, 1)+cString(message)), 0)
			return 0
		},
		"collectgarbage": func(L *lua.LState) int { return push(L, lua.LNumber(0)) },
		"error":          v.raise,
		"getmetatable":   v.getMetatable,
		"ipairs":         func(L *lua.LState) int { return push(L, nextElement, L.CheckTable(1), lua.LNumber(0)) },
		"next":           v.next,
		"pairs":          func(L *lua.LState) int { return push(L, nextPair, L.CheckTable(1), lua.LNil) },
		"pcall":          v.pcall,
		"rawequal":       func(L *lua.LState) int { return push(L, lua.LBool(L.CheckAny(1) == L.CheckAny(2))) },
		"rawget":         func(L *lua.LState) int { return push(L, v.checkContents(L).RawGet(L.CheckAny(2))) },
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

// checkContents returns the table that has the fields of the first argument.
func (v *VM) checkContents(L *lua.LState) *lua.LTable {
	if t := L.CheckTable(1); t != L.Env {
		return t
	}
	return v.globals
}

func (v *VM) next(L *lua.LState) int {
	key, value := v.after(L, v.checkContents(L), L.Get(2))
	if key == lua.LNil {
		return push(L, key)
	}
	return push(L, key, value)
}

func (v *VM) raise(L *lua.LState) int {
	value, level := L.Get(1), optionalInt(L, 2, 1)
	if text, ok := toText(value); ok && level > 0 {
		value = lua.LString(v.where(L, level) + text)
	}
	L.Error(value, 0)
	return 0
}

// where returns the position of a caller as the prefix of a message, if it is a Lua function. Hooks are not levels.
func (v *VM) where(L *lua.LState, level int) string {
	depth, thread := 0, v.depth-1
	for level > 0 {
		depth++
		v.step(depth)
		frame, ok := L.GetStack(depth)
		if !ok && thread == 0 {
			return ""
		} else if !ok { // the first function of this thread has counted for pcall
			depth, thread = 0, thread-1
			L = v.threads[thread]
		} else if f, _ := L.GetInfo("f", frame, lua.LNil); !slices.Contains(v.hooks, f) {
			level--
		}
	}
	if where := L.Where(depth); strings.HasPrefix(where, chunkName) && where != chunkName+":0:" {
		return where + " "
	}
	return ""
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
	if raised.Type() == lua.LTTable { // as in Redis, the error of redis.call is caught as a string
		text := L.GetField(raised, "err")
		if !lua.LVCanConvToString(text) {
			return push(L, lua.LFalse, raised, text)
		}
		raised = text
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
	if text, ok := L.Get(1).(lua.LString); ok && strings.HasPrefix(string(text), "#") {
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

func (v *VM) getMetatable(L *lua.LState) int {
	if t, ok := L.CheckAny(1).(*lua.LTable); ok && t.Metatable == lua.LValue(v.readOnly) {
		return push(L, lua.LNil)
	}
	return push(L, L.GetMetatable(L.Get(1)))
}

func (v *VM) setMetatable(L *lua.LState) int {
	t := L.CheckTable(1)
	L.CheckAny(2)
	L.CheckTypes(2, lua.LTNil, lua.LTTable)
	v.checkWritable(L, t)
	if L.GetMetaField(t, "__metatable") != lua.LNil {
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
	if n, ok := parseUnsigned(checkText(L, 1), base); ok {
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
	if value == lua.LValue(v.null) {
		text = "userdata: (nil)"
	} else if !ok {
		text = value.String()
	}
	v.charge(2 * stringBytes)
	return push(L, lua.LString(text))
}

func (v *VM) unpack(L *lua.LState) int {
	t := L.CheckTable(1)
	first, last := optionalInt(L, 2, 1), optionalInt(L, 3, v.length(t))
	if first > last {
		return 0
	}
	if int64(last)-int64(first) >= registersMax {
		L.RaiseError("too many results to unpack")
	}
	v.step(last - first)
	for i := range last - first + 1 {
		L.Push(element(t, first+i))
	}
	return last - first + 1
}
