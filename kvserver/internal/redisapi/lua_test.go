package redisapi

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

// Each line of testdata/scripts.lua, random programs and random patterns, get the same reply as from a real redis-server.
func TestScriptsAgainstRealRedis(t *testing.T) {
	t.Parallel()
	real := testkit.DialRedis(t, realRedis(t))
	addresses, _, _ := startRedis(t, 1, store.Options{})
	ours := testkit.DialRedis(t, addresses[0])
	compare := func(command string) {
		t.Helper()
		if got, want := ours.Do(command), real.Do(command); got != want {
			t.Errorf("%q\nours %.400q\nreal %.400q", command, got, want)
		}
	}
	text, err := os.ReadFile("testdata/scripts.lua")
	if err != nil {
		t.Fatal(err)
	}
	for _, hello := range []string{"HELLO 2", "HELLO 3"} {
		ours.Do(hello)
		real.Do(hello)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "--") {
				compare(eval(line, "2", "a", "b", "10", "x y"))
			}
		}
	}
	for _, count := range []string{"x", "-1", "2"} {
		compare(eval("return 1", count, "a"))
	}

	for _, n := range []int{49, 50, 51, 100} {
		for _, tail := range []string{"", "unpack{7, 8}", "x = 1", "[KEYS] = {}, 9", "x = 1, unpack{7, 8}"} {
			compare(eval("return {"+strings.Repeat("1, ", n)+tail+"}", "0"))
		}
	}
	programs := programsOf{commandsOf{rand.New(rand.NewPCG(1, 1))}}
	for range testsize.Pick(100, 2000) {
		compare(eval(programs.program(), "0"))
	}

	const match = `
		local function try(...) local r = {pcall(...)} return r[1] and r or "error" end
		local s, p = ARGV[1], ARGV[2]
		return {try(string.find, s, p), try(string.match, s, p, ARGV[3]), try(string.gsub, s, p, "<%0%1>"),
			try(function() local all = {} for a, b in s:gmatch(p) do all[#all + 1] = {a, b} end return all end)}`
	r := commandsOf{rand.New(rand.NewPCG(1, 2))}
	for range testsize.Pick(500, 5000) {
		var subject, pattern string
		for range r.IntN(10) {
			subject += r.one("a", "a", "b", "1", " ", "(", ")", "-", "]", "A", "\xe9")
		}
		for range r.IntN(6) {
			pattern += r.one("a", "b", ".", "%a", "%d", "%S", "%p", "%u", "[ab]", "[^a]", "[]a]", "[%d-]", "[a-z]", "(a)", "(.-)",
				"()", "(", ")", "*", "+", "-", "?", "^", "$", "%1", "%b()", "%f[%w]", "%(", "%", "[")
		}
		compare(eval(match, "0", subject, pattern, fmt.Sprint(r.IntN(14)-4)))
	}
}

// programsOf generates programs that stress the compiler's use of registers. All their variables hold numbers.
type programsOf struct{ commandsOf }

func (r programsOf) program() string {
	return `local up, t = 1, {1, 2, x = 3}
		local function id(...) return ... end
		local function two(n) return n + 1, 2 end
		local function f(a, b) local c = 5 ` + r.block(3) + ` return a, b, c end
		return {{f(3, 4)}, up, t[1], t[2], t.x}`
}

func (r programsOf) variable() string { return r.one("a", "b", "c", "up", "t[1]", "t.x", "t[2]") }

// fill replaces each V, E, C and B in a template with a variable, an expression, a condition and a block.
func (r programsOf) fill(template string, depth int) string {
	var out strings.Builder
	for _, c := range template {
		switch c {
		case 'V':
			out.WriteString(r.variable())
		case 'E':
			out.WriteString(r.expression(depth - 1))
		case 'C':
			out.WriteString(r.condition(depth - 1))
		case 'B':
			out.WriteString(r.block(depth - 1))
		default:
			out.WriteRune(c)
		}
	}
	return out.String()
}

func (r programsOf) expression(depth int) string {
	if depth <= 0 {
		return r.one(r.variable(), r.variable(), "1", "7")
	}
	return r.fill(r.one("V", "(E + E)", "(E - E) % 11", "(- E)", "id(E)", "(two(E))", "(C and E or E)", "(E or E)", "(C and E or nil or E)",
		"#(E .. 'x' .. 1)", "({E, y = E}).y", "#{E, two(E)}", "(function(a) a = id(E) return a end)(E)", "select(2, E, E)"), depth)
}

func (r programsOf) condition(depth int) string {
	if depth <= 0 {
		return r.fill(r.one("V < V", "V == 1", "true", "nil", "false", "V"), 0)
	}
	return r.fill(r.one("E <= E", "E ~= E", "not (C)", "(C and C)", "(C or C)", "id(C)", "(C) == (C)"), depth)
}

func (r programsOf) block(depth int) string {
	if depth <= 0 {
		return r.fill("V = E;", 2)
	}
	return r.fill(r.one("V = E; B", "a, b = E, E; B", "c, t.x = two(E); B", "t[1], a = E, E, E; B", "local c = E; B", "local a, b = E, E; B",
		"if C then B elseif C then B else B end B", "for i = 1, 2 do B if C then break end end", "for _, a in ipairs{E, 1} do B end B",
		"repeat local e = true B until e or C; B", "while C do B break end", "pcall(function() B error() end); B",
		"local d = C; V = d and E or E; B", "do local function g() B end g() end B",
		"for i = 1, 2 do local n; V = n or E; n = E; B end B", "if C then local n, m else local n = E end local m; V = m or 9; B",
		"do local h while true do if true then local n = E; h = function() return n end break end end local m = E; V = h() end B",
		"do local k = 0 while (C or true) and k < 2 do B k = k + 1 end end B", "do local k = 0 repeat B k = k + 1 until k > 1 or C end B",
		"do local k = 0 while nil or k < 2 do k = k + 1 end V = k end B"), depth)
}
