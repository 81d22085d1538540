package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// normalize respells what the parser would read differently than Lua does: line comments that start like a long one, the
// spaces \v and \f, and hexadecimal numbers with an exponent. Every line keeps its number. It panics for an escape such
// as \256, which the parser would wrap around.
func normalize(source string) string {
	var out strings.Builder
	for rest := source; rest != ""; {
		token := rest[:tokenLength(rest)]
		rest = rest[len(token):]
		switch c := token[0]; {
		case c == '\v' || c == '\f':
			token = " "
		case strings.HasPrefix(token, "--") && longLength(token[2:]) == 0:
			token = " "
		case c == '0' && strings.ContainsAny(token, "pP"):
			if n, ok := parseNumber(token); ok && math.IsInf(n, 0) {
				token = "1e999"
			} else if ok {
				token = strconv.FormatFloat(n, 'e', -1, 64)
			}
		}
		out.WriteString(token)
	}
	return out.String()
}

// tokenLength returns the length of the comment, string or word at the start of s, or else 1.
func tokenLength(s string) int {
	switch {
	case strings.HasPrefix(s, "--"):
		if n := longLength(s[2:]); n > 0 {
			return 2 + n
		}
		if end := strings.IndexAny(s, "\r\n"); end >= 0 {
			return end
		}
		return len(s)
	case s[0] == '"' || s[0] == '\'':
		return quotedLength(s)
	}
	word := 0
	for word < len(s) && (digitValue(s[word]) < 36 || s[word] == '_') {
		word++
	}
	return max(longLength(s), word, 1)
}

// longLength returns the length of the long string at the start of s, or zero if there is none.
func longLength(s string) int {
	if !strings.HasPrefix(s, "[") {
		return 0
	}
	level := len(s) - 1 - len(strings.TrimLeft(s[1:], "="))
	body, ok := strings.CutPrefix(s[1+level:], "[")
	if !ok {
		return 0
	}
	_, rest, _ := strings.Cut(body, "]"+s[1:1+level]+"]")
	return len(s) - len(rest)
}

func quotedLength(s string) int {
	for i := 1; i < len(s); i++ {
		if s[i] == s[0] {
			return i + 1
		}
		if s[i] == '\\' {
			i++
			if digits := s[i:min(i+3, len(s))]; len(digits) == 3 && skipDigits(digits, 10) == "" && digits > "255" {
				panic(fmt.Sprintf(`%s: escape sequence too large: \%s`, chunkName, digits))
			}
		}
	}
	return len(s)
}
