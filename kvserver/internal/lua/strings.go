package lua

import (
	"fmt"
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
			return push(L, lua.LString(substring(checkText(L, 1), checkInt(L, 2), optionalInt(L, 3, -1))))
		},
	}
}

// position converts a position that may count from the end of s into one that counts from 1.
func position(s string, i int) int {
	if i < 0 {
		return max(len(s)+i+1, 0)
	}
	return i
}

func substring(s string, first, last int) string {
	first, last = max(position(s, first), 1), min(position(s, last), len(s))
	if first > last {
		return ""
	}
	return s[first-1 : last]
}

func (v *VM) stringByte(L *lua.LState) int {
	first := optionalInt(L, 2, 1)
	s := substring(checkText(L, 1), first, optionalInt(L, 3, first))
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
	if len(s) > 0 && count > v.left.Bytes/len(s) {
		v.abort(ErrMemory)
	}
	v.charge(stringBytes + len(s)*count)
	return push(L, lua.LString(strings.Repeat(s, count)))
}

func (v *VM) format(L *lua.LState) int {
	rest, out, arg := checkText(L, 1), buffer{vm: v}, 1
	for {
		v.step(4)
		plain, after, found := strings.Cut(rest, "%")
		if out.add(plain); !found {
			return push(L, out.value())
		}
		if rest, found = strings.CutPrefix(after, "%"); found {
			out.add("%")
			continue
		}
		var d directive
		if rest, found = d.parse(rest); !found {
			L.RaiseError("invalid format (width or precision too long, or repeated flags)")
		}
		arg++
		d.write(L, arg, &out)
	}
}

// directive is a conversion of printf. Its width and precision have at most two digits.
type directive struct {
	flags            string
	width, precision int // the precision is -1 if there is none
	verb             byte
}

func (d *directive) parse(s string) (rest string, ok bool) {
	rest = strings.TrimLeft(s, "-+ #0")
	d.flags, d.precision = s[:len(s)-len(rest)], -1
	number := func() (n int) {
		for i := 0; i < 2 && rest != "" && isDigit(rest[0]); i++ {
			n, rest = 10*n+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	if d.width = number(); strings.HasPrefix(rest, ".") {
		rest = rest[1:]
		d.precision = number()
	}
	if rest == "" || isDigit(rest[0]) || len(d.flags) > 5 {
		return "", false
	}
	d.verb = rest[0]
	return rest[1:], true
}

// layout returns the directive for package fmt.
func (d *directive) layout(verb byte) string {
	layout := "%" + d.flags
	if d.width > 0 {
		layout += fmt.Sprint(d.width)
	}
	if d.precision >= 0 {
		layout += fmt.Sprint(".", d.precision)
	}
	return layout + string(rune(verb))
}

func (d *directive) write(L *lua.LState, arg int, out *buffer) {
	switch d.verb {
	case 'd', 'i':
		out.add(fmt.Sprintf(d.layout('d'), toInt64(checkNumber(L, arg))))
	case 'u', 'o', 'x', 'X':
		n := checkNumber(L, arg)
		word := uint64(toInt64(n))
		if n >= 1<<63 && n < 1<<64 {
			word = uint64(n)
		}
		if d.verb == 'u' {
			d.verb = 'd'
		}
		out.add(fmt.Sprintf(d.layout(d.verb), word))
	case 'e', 'E', 'f', 'g', 'G':
		n := checkNumber(L, arg)
		if math.IsInf(n, 0) || math.IsNaN(n) {
			d.pad(formatNumber(n, 1), out)
			return
		}
		if d.precision < 0 {
			d.precision = 6
		}
		out.add(fmt.Sprintf(d.layout(d.verb), n))
	case 'c':
		d.pad(string([]byte{byte(checkInt(L, arg))}), out)
	case 's':
		s := checkText(L, arg)
		if d.precision >= 0 {
			s = s[:min(len(s), d.precision)]
		}
		d.pad(s, out)
	case 'q':
		out.addQuoted(checkText(L, arg), &luaEscapes)
	default:
		L.RaiseError("invalid option '%%%c' to 'format'", d.verb)
	}
}

func (d *directive) pad(s string, out *buffer) {
	before, after := strings.Repeat(" ", max(d.width-len(s), 0)), ""
	if strings.Contains(d.flags, "-") {
		before, after = after, before
	}
	out.add(before)
	out.add(s)
	out.add(after)
}

var luaEscapes = [256]string{'"': `\"`, '\\': `\\`, '\n': "\\\n", '\r': `\r`, 0: `\000`}

// addQuoted adds s in double quotes, and replaces each byte that has an escape.
func (b *buffer) addQuoted(s string, escapes *[256]string) {
	b.vm.step(len(s) / 8)
	b.add(`"`)
	plain := 0
	for i := range len(s) {
		if escape := escapes[s[i]]; escape != "" {
			b.add(s[plain:i])
			b.add(escape)
			plain = i + 1
		}
	}
	b.add(s[plain:])
	b.add(`"`)
}
