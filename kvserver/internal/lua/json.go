package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	lua "github.com/yuin/gopher-lua"
)

// This file implements cjson with its default settings. Package encoding/json cannot be used: it replaces bytes that
// are not UTF-8, and it cannot charge for its allocations.

var jsonEscapes = func() (escapes [256]string) {
	for c := range 256 {
		if i := strings.IndexByte(jsonEscaped, byte(c)); i >= 0 {
			escapes[c] = `\` + jsonLetters[i:i+1]
		} else if c < ' ' || c == 0x7f {
			escapes[c] = fmt.Sprintf(`\u%04x`, c)
		}
	}
	return escapes
}()

// The bytes that have a short escape, and the letters of those escapes.
const (
	jsonEscaped = "\"\\/\b\f\n\r\t"
	jsonLetters = `"\/bfnrt`
)

func (v *VM) encodeJSON(L *lua.LState) int {
	if L.GetTop() != 1 {
		L.ArgError(1, "expected 1 argument")
	}
	out := buffer{vm: v}
	v.writeJSON(L, L.Get(1), &out, 1)
	return push(L, out.value())
}

func (v *VM) writeJSON(L *lua.LState, value lua.LValue, out *buffer, depth int) {
	v.step(2)
	switch value := value.(type) {
	case lua.LString:
		out.addQuoted(string(value), &jsonEscapes)
	case lua.LNumber:
		checkFinite(L, value)
		out.add(formatNumber(float64(value), 14))
	case lua.LBool:
		out.add(value.String())
	case *lua.LNilType, *lua.LUserData: // cjson.null is the only userdata
		out.add("null")
	case *lua.LTable:
		if depth > nestingMax {
			L.RaiseError("Cannot serialise, excessive nesting (%d)", depth)
		}
		v.writeTable(L, value, out, depth)
	default:
		L.RaiseError("Cannot serialise %s: type not supported", value.Type())
	}
}

func checkFinite(L *lua.LState, value lua.LValue) {
	if n, ok := value.(lua.LNumber); ok && (math.IsInf(float64(n), 0) || math.IsNaN(float64(n))) {
		L.RaiseError("Cannot serialise number: must not be NaN or Inf")
	}
}

func (v *VM) writeTable(L *lua.LState, t *lua.LTable, out *buffer, depth int) {
	if length := v.arrayLength(L, t); length > 0 {
		separator := "["
		for i := 1; i <= length; i++ {
			out.add(separator)
			v.writeJSON(L, element(t, i), out, depth+1)
			separator = ","
		}
		out.add("]")
		return
	}
	out.add("{")
	separator := ""
	for key, value := range v.fields(L, t) {
		checkFinite(L, key)
		name, ok := toText(key)
		if !ok {
			L.RaiseError("Cannot serialise %s: table key must be a number or string", key.Type())
		}
		out.add(separator)
		out.addQuoted(name, &jsonEscapes)
		out.add(":")
		v.writeJSON(L, value, out, depth+1)
		separator = ","
	}
	out.add("}")
}

// arrayLength returns the highest key of t if all its keys are positive integers. Otherwise the result is not positive.
// cjson keeps that key in an int, whose overflow makes an object of a table with keys such as times in milliseconds.
func (v *VM) arrayLength(L *lua.LState, t *lua.LTable) int {
	highest, count := 0, 0
	for key := range v.fields(L, t) {
		n, ok := key.(lua.LNumber)
		if !ok || n < 1 || float64(n) != math.Floor(float64(n)) {
			return 0
		}
		count++
		if n > lua.LNumber(highest) {
			highest = int(toInt32(float64(n)))
		}
	}
	if highest > 10 && highest > 2*count {
		L.RaiseError("Cannot serialise table: excessively sparse array")
	}
	return highest
}

type jsonReader struct {
	vm         *VM
	L          *lua.LState
	text, rest string
}

func (v *VM) decodeJSON(L *lua.LState) int {
	if L.GetTop() != 1 {
		L.ArgError(1, "expected 1 argument")
	}
	r := jsonReader{vm: v, L: L, text: checkText(L, 1)}
	if len(r.text) >= 2 && (r.text[0] == 0 || r.text[1] == 0) {
		L.RaiseError("JSON parser does not support UTF-16 or UTF-32")
	}
	r.text = cString(r.text)
	r.rest = r.text
	v.step(len(r.text) / 8)
	value := r.value(1)
	r.skipSpace()
	if r.rest != "" {
		r.fail("the end")
	}
	return push(L, value)
}

func (r *jsonReader) fail(expected string) {
	found := "invalid token"
	if r.rest == "" {
		found = "T_END"
	}
	r.L.RaiseError("Expected %s but found %s at character %d", expected, found, len(r.text)-len(r.rest)+1)
}

func (r *jsonReader) skipSpace() { r.rest = strings.TrimLeft(r.rest, " \t\r\n") }

// accept consumes token if it is next.
func (r *jsonReader) accept(token string) (found bool) {
	r.skipSpace()
	r.rest, found = strings.CutPrefix(r.rest, token)
	return found
}

func (r *jsonReader) value(depth int) lua.LValue {
	r.vm.step(4)
	switch {
	case r.accept(`"`):
		return r.quoted()
	case r.accept("{"):
		return r.table("}", depth)
	case r.accept("["):
		return r.table("]", depth)
	case r.accept("true"):
		return lua.LTrue
	case r.accept("false"):
		return lua.LFalse
	case r.accept("null"):
		return r.vm.null
	}
	n, after, ok := cutNumber(r.rest) // with Infinity, NaN and hexadecimal numbers
	if !ok || r.rest[0] == '.' {
		r.fail("value")
	}
	r.rest = after
	return lua.LNumber(n)
}

// table reads an object or an array up to its closing bracket.
func (r *jsonReader) table(closing string, depth int) lua.LValue {
	if depth > nestingMax {
		r.L.RaiseError("Found too many nested data structures (%d) at character %d", depth, len(r.text)-len(r.rest))
	}
	isObject := closing == "}"
	var t *lua.LTable
	if isObject {
		r.vm.charge(tableBytes + smallBytes)
		t = r.L.CreateTable(0, 1)
		r.vm.newLayout(t).strings = true
	} else {
		r.vm.charge(tableBytes)
		t = r.L.CreateTable(1, 0)
	}
	if r.accept(closing) {
		return t
	}
	for length := 0; ; length++ {
		if isObject {
			if !r.accept(`"`) {
				r.fail("object key string")
			}
			key := r.quoted()
			if !r.accept(":") {
				r.fail("colon")
			}
			r.vm.store(r.L, t, key, r.value(depth+1))
		} else {
			r.vm.appendTo(r.L, t, length, r.value(depth+1))
		}
		if r.accept(closing) {
			return t
		}
		if !r.accept(",") {
			r.fail("comma or " + closing)
		}
	}
}

// quoted reads a string after its opening quote.
func (r *jsonReader) quoted() lua.LString {
	out := buffer{vm: r.vm}
	for {
		r.vm.step(1)
		n := strings.IndexAny(r.rest, `"\`)
		if n < 0 {
			r.rest = ""
			r.fail("the end of a string")
		}
		plain, ends := r.rest[:n], r.rest[n] == '"'
		r.rest = r.rest[n+1:]
		if ends && out.bytes == nil {
			r.vm.charge(stringBytes)
			return lua.LString(plain)
		}
		out.add(plain)
		if ends {
			return out.value()
		}
		out.add(r.escape())
	}
}

// escape reads an escape after its backslash.
func (r *jsonReader) escape() string {
	if r.rest != "" {
		if i := strings.IndexByte(jsonLetters, r.rest[0]); i >= 0 {
			r.rest = r.rest[1:]
			return jsonEscaped[i : i+1]
		}
	}
	c := r.codeUnit("u")
	if utf16.IsSurrogate(c) {
		if c = utf16.DecodeRune(c, r.codeUnit(`\u`)); c == utf8.RuneError {
			r.fail("a surrogate pair")
		}
	}
	return string(c)
}

func (r *jsonReader) codeUnit(prefix string) rune {
	digits, ok := strings.CutPrefix(r.rest, prefix)
	n, err := strconv.ParseUint(digits[:min(len(digits), 4)], 16, 16)
	if !ok || err != nil || len(digits) < 4 {
		r.fail("an escape code")
	}
	r.rest = digits[4:]
	return rune(n)
}
