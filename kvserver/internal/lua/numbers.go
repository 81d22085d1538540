package lua

import (
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Lua converts between numbers and strings with the C library. This file follows it, also where C leaves the result to
// the processor; it then gives that of amd64.

const spaces = " \t\n\v\f\r"

// cString returns the part of s that a C function would see.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

func cutSign(s string) (rest string, negative bool) {
	if s != "" && (s[0] == '+' || s[0] == '-') {
		return s[1:], s[0] == '-'
	}
	return s, false
}

// cutWord removes a prefix in either case.
func cutWord(s, word string) (rest string, found bool) {
	if len(s) >= len(word) && strings.EqualFold(s[:len(word)], word) {
		return s[len(word):], true
	}
	return s, false
}

// digitValue returns the value of c as a digit of a base up to 36, or else 36.
func digitValue(c byte) int {
	switch {
	case isDigit(c):
		return int(c - '0')
	case isLetter(c):
		return int(c|0x20-'a') + 10
	}
	return 36
}

func skipDigits(s string, base int) string {
	for s != "" && digitValue(s[0]) < base {
		s = s[1:]
	}
	return s
}

// cutNumeral removes digits with an optional point, and an optional exponent after the given letter.
func cutNumeral(s string, base int, letter string) (rest string, found, hasExponent bool) {
	rest = skipDigits(s, base)
	found = len(rest) < len(s)
	if fraction, ok := strings.CutPrefix(rest, "."); ok {
		rest = skipDigits(fraction, base)
		found = found || len(rest) < len(fraction)
	}
	if exponent, ok := cutWord(rest, letter); ok {
		if exponent, _ = cutSign(exponent); exponent != "" && isDigit(exponent[0]) {
			return skipDigits(exponent, 10), found, true
		}
	}
	return rest, found, false
}

// cutNumber is strtod: it converts the longest number at the start of text.
func cutNumber(text string) (n float64, rest string, ok bool) {
	text, negative := cutSign(text)
	var hasExponent bool
	if digits, isHex := cutWord(text, "0x"); isHex {
		rest, ok, hasExponent = cutNumeral(digits, 16, "p")
	}
	// ParseFloat can only fail for the range, and then returns an infinity.
	if ok && !hasExponent {
		n, _ = strconv.ParseFloat(text[:len(text)-len(rest)]+"p0", 64)
	} else if ok {
		n, _ = strconv.ParseFloat(text[:len(text)-len(rest)], 64)
	} else if rest, ok, _ = cutNumeral(text, 10, "e"); ok {
		n = parseDecimal(text[:len(text)-len(rest)])
	} else if rest, ok = cutWord(text, "inf"); ok {
		n = math.Inf(1)
		rest, _ = cutWord(rest, "inity")
	} else if rest, ok = cutWord(text, "nan"); ok {
		n = math.Float64frombits(0x7ff8 << 48)
		if payload, found := strings.CutPrefix(rest, "("); found {
			if after, closed := strings.CutPrefix(skipDigits(payload, 36), ")"); closed {
				rest = after
			}
		}
	}
	if negative {
		n = -n
	}
	return n, rest, ok
}

// parseDecimal converts a valid numeral. ParseFloat loses count of more than 800 digits before the point, so the point
// of a long numeral is moved to the front.
func parseDecimal(numeral string) float64 {
	if len(numeral) > 800 {
		digits, exponent, _ := strings.Cut(strings.ToLower(numeral), "e")
		whole, fraction, _ := strings.Cut(strings.TrimLeft(digits, "0"), ".")
		shift, _ := strconv.ParseInt(exponent, 10, 32)
		numeral = "0." + whole + fraction + "e" + strconv.FormatInt(shift+int64(len(whole)), 10)
	}
	n, _ := strconv.ParseFloat(numeral, 64)
	return n
}

// parseNumber converts a string that is a number, with any space around it.
func parseNumber(text string) (float64, bool) {
	n, rest, ok := cutNumber(strings.TrimLeft(text, spaces))
	rest = strings.TrimLeft(rest, spaces)
	return n, ok && (rest == "" || rest[0] == 0)
}

// parseUnsigned converts as strtoul does: too large a number gives the largest, and a negative one wraps around.
func parseUnsigned(text string, base int) (n uint64, ok bool) {
	digits, negative := cutSign(strings.Trim(cString(text), spaces))
	if base == 16 {
		digits, _ = cutWord(digits, "0x")
	}
	if digits == "" || skipDigits(digits, base) != "" {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if negative && err == nil {
		n = -n
	}
	return n, true
}

// formatNumber formats n as C's printf does with "%.*g".
func formatNumber(n float64, digits int) string {
	switch {
	case math.IsNaN(n) && math.Signbit(n):
		return "-nan"
	case math.IsNaN(n):
		return "nan"
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	}
	return strconv.FormatFloat(n, 'g', digits, 64)
}

// toNumber converts a number or a numeric string.
func toNumber(value lua.LValue) (float64, bool) {
	switch value := value.(type) {
	case lua.LNumber:
		return float64(value), true
	case lua.LString:
		return parseNumber(string(value))
	}
	return 0, false
}

// toText converts a string or a number.
func toText(value lua.LValue) (string, bool) {
	switch value := value.(type) {
	case lua.LString:
		return string(value), true
	case lua.LNumber:
		return formatNumber(float64(value), 14), true
	}
	return "", false
}

// toInt64 truncates n. Out of range it gives the smallest integer.
func toInt64(n float64) int64 {
	if !(n > math.MinInt64 && n < math.MaxInt64) {
		return math.MinInt64
	}
	return int64(n)
}

// toInt32 truncates n. Out of range it gives the smallest integer.
func toInt32(n float64) int32 {
	if !(n > math.MinInt32 && n < math.MaxInt32+1) {
		return math.MinInt32
	}
	return int32(n)
}

func checkNumber(L *lua.LState, i int) float64 {
	n, ok := toNumber(L.Get(i))
	if !ok {
		L.TypeError(i, lua.LTNumber)
	}
	return n
}

// checkInt returns an argument that is an int in C, and has only the low 32 bits.
func checkInt(L *lua.LState, i int) int { return int(int32(toInt64(checkNumber(L, i)))) }

func optionalInt(L *lua.LState, i, otherwise int) int {
	if L.Get(i) == lua.LNil {
		return otherwise
	}
	return checkInt(L, i)
}

func checkText(L *lua.LState, i int) string {
	text, ok := toText(L.Get(i))
	if !ok {
		L.TypeError(i, lua.LTString)
	}
	return text
}
