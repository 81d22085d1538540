package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Lua's patterns (section 5.4.1 of its manual) backtrack, so a short one can take exponential time. This matcher counts
// its work as steps of the script. As in Lua 5.1, a zero byte ends a pattern.

const (
	capturesMax = 32
	// backtrackMax bounds the choices that a match may have open, and with them the stack.
	backtrackMax = 5000
	noMatch      = -1
)

type capture struct {
	begin, end int // end is noMatch while the capture is open
	isPosition bool
}

type matcher struct {
	vm       *VM
	L        *lua.LState
	subject  string
	captures []capture
	depth    int
}

// search returns the first match of pattern that begins at from or later. begin is noMatch if there is none.
func (m *matcher) search(pattern string, from int, anchored bool) (begin, end int) {
	for begin = from; begin <= len(m.subject); begin++ {
		m.captures = m.captures[:0]
		if end = m.matchAt(begin, pattern); end != noMatch {
			return begin, end
		}
		if anchored {
			break
		}
	}
	return noMatch, noMatch
}

// matchAt matches pattern at position i of the subject, and returns the end of the match.
func (m *matcher) matchAt(i int, pattern string) int {
	m.depth++
	if m.depth > backtrackMax {
		m.L.RaiseError("pattern too complex")
	}
	defer func() { m.depth-- }()
	for i != noMatch && pattern != "" {
		m.vm.step(1)
		switch {
		case pattern == "$":
			if i < len(m.subject) {
				return noMatch
			}
			return i
		case pattern[0] == '(':
			return m.open(i, pattern[1:])
		case pattern[0] == ')':
			return m.close(i, pattern[1:])
		case strings.HasPrefix(pattern, "%b"):
			if len(pattern) < 4 {
				m.L.RaiseError("unbalanced pattern")
			}
			i, pattern = m.balanced(i, pattern[2], pattern[3]), pattern[4:]
		case strings.HasPrefix(pattern, "%f"):
			i, pattern = m.frontier(i, pattern[2:])
		case len(pattern) > 1 && pattern[0] == '%' && isDigit(pattern[1]):
			i, pattern = m.backReference(i, int(pattern[1])-'1'), pattern[2:]
		default:
			class, rest := m.cutClass(pattern)
			if rest != "" && strings.IndexByte("?*+-", rest[0]) >= 0 {
				return m.repetition(i, class, rest[0], rest[1:])
			}
			if !m.has(i, class) {
				return noMatch
			}
			i, pattern = i+1, rest
		}
	}
	return i
}

func (m *matcher) repetition(i int, class string, operator byte, rest string) int {
	if operator == '-' {
		for ; ; i++ {
			if end := m.matchAt(i, rest); end != noMatch || !m.has(i, class) {
				return end
			}
		}
	}
	longest := i
	for (operator != '?' || longest == i) && m.has(longest, class) {
		longest++
	}
	if operator == '+' {
		i++
	}
	for ; longest >= i; longest-- {
		if end := m.matchAt(longest, rest); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (m *matcher) open(i int, rest string) int {
	if len(m.captures) == capturesMax {
		m.L.RaiseError("too many captures")
	}
	c := capture{begin: i, end: noMatch}
	rest, c.isPosition = strings.CutPrefix(rest, ")")
	if c.isPosition {
		c.end = i
	}
	m.captures = append(m.captures, c)
	end := m.matchAt(i, rest)
	if end == noMatch {
		m.captures = m.captures[:len(m.captures)-1]
	}
	return end
}

func (m *matcher) close(i int, rest string) int {
	n := len(m.captures) - 1
	for n >= 0 && m.captures[n].end != noMatch {
		n--
	}
	if n < 0 {
		m.L.RaiseError("invalid pattern capture")
	}
	m.captures[n].end = i
	end := m.matchAt(i, rest)
	if end == noMatch {
		m.captures[n].end = noMatch
	}
	return end
}

func (m *matcher) balanced(i int, opening, closing byte) int {
	if i == len(m.subject) || m.subject[i] != opening {
		return noMatch
	}
	for open := 1; i+1 < len(m.subject); {
		m.vm.step(1)
		i++
		switch m.subject[i] {
		case closing:
			open--
			if open == 0 {
				return i + 1
			}
		case opening:
			open++
		}
	}
	return noMatch
}

func (m *matcher) frontier(i int, pattern string) (end int, rest string) {
	if !strings.HasPrefix(pattern, "[") {
		m.L.RaiseError("missing '[' after '%s' in pattern", "%f")
	}
	set, rest := m.cutClass(pattern)
	var before, after byte
	if i > 0 {
		before = m.subject[i-1]
	}
	if i < len(m.subject) {
		after = m.subject[i]
	}
	if inSet(before, set) || !inSet(after, set) {
		return noMatch, rest
	}
	return i, rest
}

func (m *matcher) backReference(i, n int) int {
	if n < 0 || n >= len(m.captures) || m.captures[n].end == noMatch {
		m.L.RaiseError("invalid capture index")
	}
	c := m.captures[n]
	m.vm.step((c.end - c.begin) / bytesPerStep)
	if c.isPosition || !strings.HasPrefix(m.subject[i:], m.subject[c.begin:c.end]) {
		return noMatch
	}
	return i + c.end - c.begin
}

// cutClass splits a pattern after its first character class.
func (m *matcher) cutClass(pattern string) (class, rest string) {
	n := 1
	switch pattern[0] {
	case '%':
		n++
		if len(pattern) < n {
			m.L.RaiseError("malformed pattern (ends with '%s')", "%")
		}
	case '[':
		if strings.HasPrefix(pattern, "[^") {
			n++
		}
		for first := n; n < len(pattern) && (n == first || pattern[n] != ']'); n++ {
			if pattern[n] == '%' {
				n++
			}
		}
		n++
		if len(pattern) < n {
			m.L.RaiseError("malformed pattern (missing ']')")
		}
		m.vm.step(n / 8)
	}
	return pattern[:n], pattern[n:]
}

// has reports whether the subject has a byte of the class at position i.
func (m *matcher) has(i int, class string) bool {
	m.vm.step(1 + len(class)/8)
	if i >= len(m.subject) {
		return false
	}
	switch c := m.subject[i]; class[0] {
	case '.':
		return true
	case '%':
		return inNamedClass(c, class[1])
	case '[':
		return inSet(c, class)
	default:
		return c == class[0]
	}
}

func inSet(c byte, set string) bool {
	members, negated := strings.CutPrefix(set[1:len(set)-1], "^")
	for members != "" {
		found, n := members[0] == c, 1
		switch {
		case members == "%": // a range has taken the first half of %%
			found = c == ']'
		case members[0] == '%':
			found, n = inNamedClass(c, members[1]), 2
		case len(members) > 2 && members[1] == '-':
			found, n = members[0] <= c && c <= members[2], 3
		}
		if found {
			return !negated
		}
		members = members[n:]
	}
	return negated
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return c|0x20-'a' < 26 }

// inNamedClass reports whether c matches "%" followed by name. An upper-case name is the complement.
func inNamedClass(c, name byte) bool {
	var in bool
	switch name | 0x20 {
	case 'a':
		in = isLetter(c)
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = isDigit(c)
	case 'l':
		in = c-'a' < 26
	case 'p':
		in = c > ' ' && c < 0x7f && !isLetter(c) && !isDigit(c)
	case 's':
		in = strings.IndexByte(spaces, c) >= 0
	case 'u':
		in = c-'A' < 26
	case 'w':
		in = isLetter(c) || isDigit(c)
	case 'x':
		in = isDigit(c) || c|0x20-'a' < 6
	case 'z':
		in = c == 0
	default:
		return c == name
	}
	return in == (name >= 'a')
}

// value returns capture n of the match from begin to end. Without captures, the whole match is the first.
func (m *matcher) value(n, begin, end int) lua.LValue {
	switch {
	case n == 0 && len(m.captures) == 0:
		return lua.LString(m.subject[begin:end])
	case n >= len(m.captures):
		m.L.RaiseError("invalid capture index")
	case m.captures[n].end == noMatch:
		m.L.RaiseError("unfinished capture")
	case m.captures[n].isPosition:
		return lua.LNumber(m.captures[n].begin + 1)
	}
	return lua.LString(m.subject[m.captures[n].begin:m.captures[n].end])
}

// pushCaptures pushes all captures, and at least the given number of values.
func (m *matcher) pushCaptures(least, begin, end int) int {
	count := max(len(m.captures), least)
	m.vm.charge(count * stringBytes)
	for n := range count {
		m.L.Push(m.value(n, begin, end))
	}
	return count
}

// searchArguments returns a matcher for the arguments of find or match, and the position at which to start.
func (v *VM) searchArguments(L *lua.LState) (m *matcher, pattern string, from int) {
	m = &matcher{vm: v, L: L, subject: checkText(L, 1)}
	return m, checkText(L, 2), max(position(L, 3, m.subject, 1)-1, 0)
}

func (v *VM) find(L *lua.LState) int {
	m, pattern, from := v.searchArguments(L)
	var begin, end int
	if lua.LVAsBool(L.Get(4)) || !strings.ContainsAny(cString(pattern), "^$*+?.([%-") {
		begin = m.searchPlain(pattern, from)
		end = begin + len(pattern)
	} else {
		pattern, anchored := strings.CutPrefix(cString(pattern), "^")
		begin, end = m.search(pattern, from, anchored)
	}
	if begin == noMatch {
		return push(L, lua.LNil)
	}
	return push(L, lua.LNumber(begin+1), lua.LNumber(end)) + m.pushCaptures(0, begin, end)
}

// searchPlain is strings.Index in steps, because its worst case is the product of the two lengths.
func (m *matcher) searchPlain(text string, from int) int {
	head := text[:min(len(text), 16)]
	for ; from+len(text) <= len(m.subject); from++ {
		skip := strings.Index(m.subject[from:], head)
		if skip < 0 {
			m.vm.step((len(m.subject) - from) / bytesPerStep)
			break
		}
		m.vm.step(1 + (skip+len(text))/bytesPerStep)
		from += skip
		if strings.HasPrefix(m.subject[from:], text) {
			return from
		}
	}
	return noMatch
}

func (v *VM) match(L *lua.LState) int {
	m, pattern, from := v.searchArguments(L)
	pattern, anchored := strings.CutPrefix(cString(pattern), "^")
	begin, end := m.search(pattern, from, anchored)
	if begin == noMatch {
		return push(L, lua.LNil)
	}
	return m.pushCaptures(1, begin, end)
}

func (v *VM) gmatch(L *lua.LState) int {
	subject, pattern, from := checkText(L, 1), cString(checkText(L, 2)), 0
	v.charge(2 * closureBytes)
	return push(L, L.NewFunction(func(L *lua.LState) int {
		m := matcher{vm: v, L: L, subject: subject}
		begin, end := m.search(pattern, from, false)
		if begin == noMatch {
			return 0
		}
		from = max(end, begin+1)
		return m.pushCaptures(1, begin, end)
	}))
}

func (v *VM) gsub(L *lua.LState) int {
	m, out := matcher{vm: v, L: L, subject: checkText(L, 1)}, buffer{vm: v}
	pattern, anchored := strings.CutPrefix(cString(checkText(L, 2)), "^")
	L.CheckTypes(3, lua.LTString, lua.LTNumber, lua.LTTable, lua.LTFunction)
	limit, count, copied := optionalInt(L, 4, len(m.subject)+1), 0, 0
	if anchored {
		limit = min(limit, 1)
	}
	for from := 0; count < limit; count++ {
		v.step(1)
		begin, end := m.search(pattern, from, anchored)
		if begin == noMatch {
			break
		}
		out.add(m.subject[copied:begin])
		m.replace(L.Get(3), begin, end, &out)
		copied, from = end, max(end, begin+1)
	}
	out.add(m.subject[copied:])
	return push(L, out.value(), lua.LNumber(count))
}

// replace adds the replacement for a match to out.
func (m *matcher) replace(with lua.LValue, begin, end int, out *buffer) {
	var result lua.LValue
	switch with.Type() {
	case lua.LTTable:
		result = m.L.GetTable(with, m.value(0, begin, end))
	case lua.LTFunction:
		m.L.Push(with)
		m.L.Call(m.pushCaptures(1, begin, end), 1)
		result = m.L.Get(-1)
		m.L.Pop(1)
	default:
		template, _ := toText(with)
		m.expand(template, begin, end, out)
		return
	}
	text, ok := toText(result)
	if lua.LVIsFalse(result) {
		text = m.subject[begin:end]
	} else if !ok {
		m.L.RaiseError("invalid replacement value (a %s)", result.Type())
	}
	out.add(text)
}

func (m *matcher) expand(template string, begin, end int, out *buffer) {
	for {
		m.vm.step(1)
		plain, rest, found := strings.Cut(template, "%")
		out.add(plain)
		if !found {
			return
		} else if rest == "" {
			rest = "\x00" // Lua reads the end of the C string
		}
		text := rest[:1]
		if text == "0" {
			text = m.subject[begin:end]
		} else if isDigit(rest[0]) {
			text, _ = toText(m.value(int(rest[0]-'1'), begin, end))
		}
		out.add(text)
		template = rest[1:]
	}
}
