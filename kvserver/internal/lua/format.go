package lua

import (
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// format is string.format. Package fmt cannot be used, because its flags differ from those of C's printf.
func (v *VM) format(L *lua.LState) int {
	rest, out, arg := checkText(L, 1), buffer{vm: v}, 1
	for {
		v.step(4)
		plain, after, found := strings.Cut(rest, "%")
		out.add(plain)
		if !found {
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
	d.width = number()
	if strings.HasPrefix(rest, ".") {
		rest = rest[1:]
		d.precision = number()
	}
	if rest == "" || isDigit(rest[0]) || len(d.flags) > 5 {
		return "", false
	}
	d.verb = rest[0]
	return rest[1:], true
}

func (d *directive) has(flag byte) bool { return strings.IndexByte(d.flags, flag) >= 0 }

func (d *directive) write(L *lua.LState, arg int, out *buffer) {
	switch d.verb {
	case 'd', 'i':
		n := toInt64(checkNumber(L, arg))
		size := uint64(n)
		if n < 0 {
			size = -size
		}
		d.integer(d.sign(n < 0), size, 10, out)
	case 'u', 'o', 'x', 'X':
		d.unsigned(checkNumber(L, arg), out)
	case 'e', 'E', 'f', 'g', 'G':
		d.float(checkNumber(L, arg), out)
	case 'c': // Lua takes the result for a C string, which a zero byte ends
		c := string([]byte{byte(toInt32(checkNumber(L, arg)))})
		if c == "\x00" && d.has('-') {
			return
		} else if c == "\x00" {
			c, d.width = "", d.width-1
		}
		d.pad("", c, false, out)
	case 's':
		s := checkText(L, arg)
		if d.precision >= 0 {
			s = s[:min(len(s), d.precision)]
		}
		if len(s) < 100 { // Lua passes only short strings to printf
			s = cString(s)
		}
		d.pad("", s, false, out)
	case 'q':
		out.addQuoted(checkText(L, arg), &luaEscapes)
	default:
		L.RaiseError("invalid option '%%%c' to 'format'", d.verb)
	}
}

func (d *directive) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.has('+'):
		return "+"
	case d.has(' '):
		return " "
	}
	return ""
}

func (d *directive) unsigned(n float64, out *buffer) {
	word := uint64(toInt64(n))
	if n >= 1<<63 {
		word = uint64(toInt64(n-1<<63)) ^ 1<<63
	}
	switch {
	case d.verb == 'u':
		d.integer("", word, 10, out)
	case d.verb == 'o':
		d.integer("", word, 8, out)
	case d.has('#') && word != 0:
		d.integer("0"+string(d.verb), word, 16, out)
	default:
		d.integer("", word, 16, out)
	}
}

func (d *directive) integer(prefix string, n uint64, base int, out *buffer) {
	digits := strconv.FormatUint(n, base)
	if n == 0 && d.precision == 0 {
		digits = ""
	}
	digits = strings.Repeat("0", max(d.precision-len(digits), 0)) + digits
	if base == 8 && d.has('#') && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	d.pad(prefix, digits, d.precision < 0, out)
}

func (d *directive) float(n float64, out *buffer) {
	sign, verb, precision := d.sign(math.Signbit(n)), d.verb|0x20, d.precision
	if n = math.Abs(n); math.IsInf(n, 0) || math.IsNaN(n) {
		d.pad(sign, formatNumber(n, 1), false, out)
		return
	}
	if precision < 0 {
		precision = 6
	}
	if verb == 'g' && d.has('#') { // it keeps the trailing zeros, as %e and %f do
		verb, precision = 'e', max(precision, 1)-1
		_, text, _ := strings.Cut(strconv.FormatFloat(n, 'e', precision, 64), "e")
		if exponent, _ := strconv.Atoi(text); exponent >= -4 && exponent <= precision {
			verb, precision = 'f', precision-exponent
		}
	}
	digits := strconv.FormatFloat(n, verb, precision, 64)
	if d.has('#') && precision == 0 {
		rest := skipDigits(digits, 10)
		digits = digits[:len(digits)-len(rest)] + "." + rest
	}
	d.pad(sign, digits, true, out)
}

// pad adds prefix and text, and fills the width. If zeros is set, the flag 0 applies.
func (d *directive) pad(prefix, text string, zeros bool, out *buffer) {
	if d.verb < 'a' {
		text = strings.ToUpper(text)
	}
	missing := max(d.width-len(prefix)-len(text), 0)
	before, after := strings.Repeat(" ", missing)+prefix, ""
	if d.has('-') {
		before, after = prefix, before[:missing]
	} else if zeros && d.has('0') {
		before = prefix + strings.Repeat("0", missing)
	}
	out.add(before)
	out.add(text)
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
