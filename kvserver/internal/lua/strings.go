package lua

import (
	"math"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// stringLibrary returns the functions of the table string. Strings are bytes, in the C locale.
func (v *VM) stringLibrary() map[string]lua.LGFunction {
	edit := func(change func([]byte)) lua.LGFunction {
		return func(L *lua.LState) int {
			s := checkText(L, 1)
			v.charge(len(s))
			b := []byte(s)
			change(b)
			return push(L, v.copyOf(b))
		}
	}
	flipCase := func(from byte) lua.LGFunction {
		return edit(func(b []byte) {
			for i := range b {
				if b[i]-from < 26 {
					b[i] ^= 'a' - 'A'
				}
			}
		})
	}
	return map[string]lua.LGFunction{
		"byte": v.stringByte, "char": v.stringChar, "format": v.format, "rep": v.repeat,
		"find": v.find, "match": v.match, "gmatch": v.gmatch, "gsub": v.gsub,
		"lower": flipCase('A'), "upper": flipCase('a'), "reverse": edit(slices.Reverse[[]byte]),
		"len": func(L *lua.LState) int { return push(L, lua.LNumber(len(checkText(L, 1)))) },
		"sub": func(L *lua.LState) int {
			v.charge(stringBytes)
			s := checkText(L, 1)
			checkNumber(L, 2)
			return push(L, lua.LString(substring(s, position(L, 2, s, 1), position(L, 3, s, len(s)))))
		},
	}
}

// position returns an optional argument that may count from the end of s, as a position from 0 to len(s)+1.
func position(L *lua.LState, i int, s string, otherwise int) int {
	if L.Get(i) == lua.LNil {
		return otherwise
	}
	n, end := toInt64(checkNumber(L, i)), int64(len(s))+1
	if n < 0 {
		n += end
	}
	return int(min(max(n, 0), end))
}

func substring(s string, first, last int) string {
	first, last = max(first, 1), min(last, len(s))
	if first > last {
		return ""
	}
	return s[first-1 : last]
}

func (v *VM) stringByte(L *lua.LState) int {
	s := checkText(L, 1)
	first := position(L, 2, s, 1)
	s = substring(s, first, position(L, 3, s, first))
	if len(s) >= registersMax {
		L.RaiseError("string slice too long")
	}
	v.step(len(s))
	for i := range len(s) {
		L.Push(lua.LNumber(s[i]))
	}
	return len(s)
}

func (v *VM) stringChar(L *lua.LState) int {
	b := make([]byte, L.GetTop())
	for i := range b {
		n := checkInt(L, i+1)
		if n < 0 || n > 255 {
			L.ArgError(i+1, "invalid value")
		}
		b[i] = byte(n)
	}
	return push(L, v.copyOf(b))
}

func (v *VM) repeat(L *lua.LState) int {
	s, count := checkText(L, 1), max(checkInt(L, 2), 0)
	if len(s) > 0 && (count > v.left.Bytes/len(s) || toInt64(checkNumber(L, 2)) > math.MaxInt32) {
		v.abort(ErrMemory)
	}
	v.charge(stringBytes + len(s)*count)
	return push(L, lua.LString(strings.Repeat(s, count)))
}
