package lua

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
)

var testLimits = Limits{Steps: 1_000_000, Time: time.Hour, Bytes: 2 << 20}

func runScript(t testing.TB, vm *VM, source string, limits Limits) (string, error) {
	t.Helper()
	p, err := Compile([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	var out resp.Reply
	err = vm.Run(t.Context(), Request{Program: p, Limits: limits,
		Call: func([][]byte) ([]byte, error) { return []byte("+OK\r\n"), nil }}, &out)
	return string(out.Bytes), err
}

// guarded returns a script that runs body, and goes on if it can catch its error.
func guarded(body string) string {
	return "local s, t = ('x'):rep(100000), {} xpcall(function() pcall(function() " + body + " end) end, type) return 1"
}

func TestTimeIsBounded(t *testing.T) {
	vm := NewVM()
	for _, body := range []string{
		"while true do end",
		"local function f() return f() end f()",
		"repeat until false",
		"while true do pcall(function() while true do end end) end",
		"s:find(('.-'):rep(20) .. 'y')",
		"s:match(('x*'):rep(20) .. 'y')",
		"s:gsub('x*y', '')",
		"for _ in s:gmatch('%bxy') do end",
		"s:find('(x+)%1y')",
		"s:find(s:sub(50000) .. 'y', 1, true)",
		"s:find('[' .. ('y'):rep(50000) .. ']')",
		"table.insert(t, -2^30, 1)",
		"t[3e4] = 1 for i = 1, 3e4 do t[i] = 1 end for i = 1, 3e4 - 1 do t[i] = nil end while true do next(t) end",
		"while true do t[s] = nil end",
		"while true do local n = #t * 2 % 3 end",
		"table.sort({3, 2, 1}, function() while true do end end)",
		"return tostring(setmetatable({}, {__tostring = function() while true do end end}))",
	} {
		if out, err := runScript(t, vm, guarded(body), testLimits); !errors.Is(err, ErrTime) || out != "" {
			t.Errorf("%s: %q, %v", body, out, err)
		}
	}
	// These steps are slow, so only the clock can end the script.
	slow := Limits{Steps: 1 << 30, Time: time.Millisecond, Bytes: 2 << 20}
	if _, err := runScript(t, vm, guarded("local u = s .. 'y' while s < u do end"), slow); !errors.Is(err, ErrTime) {
		t.Error(err)
	}
}

// Each script is aborted, and has by then allocated no more than a small multiple of its limit.
func TestMemoryIsBounded(t *testing.T) {
	limits := testLimits
	limits.Steps = 100_000_000
	for _, body := range []string{
		"s:rep(1e4)",
		"s:rep(2^62)",
		"while true do s = s .. s end",
		"local u = s" + strings.Repeat(" .. s", 150),
		"for i = 1, 1000 do t[i] = s end table.concat(t)",
		"for i = 1, 1000 do t[i] = '' end table.concat(t, s)",
		"s:gsub('.', s)",
		"s:gsub('.+', ('%0'):rep(1000))",
		"s:gsub('.', function() return s end)",
		"for i = 1, 1000 do t[i] = s end (('%s'):rep(1000)):format(unpack(t))",
		"for i = 1, 1000 do t[i] = s end cjson.encode(t)",
		"for i = 1, 40 do t = {t, t} end cjson.encode(t)",
		"cjson.decode('[' .. ('{\"a\":{}},'):rep(50000) .. '1]')",
		"for i = 1, 1000 do t[i] = s end redis.call(unpack(t))",
		"for i = 1, 1000 do t[i] = s:upper() end",
		"t[1e6] = 1",
		"local a a, t[1e6] = 1, 1",
		"rawset(t, 1e6, 1)",
		"table.insert(t, 1e6, 1)",
		"setmetatable({}, {__newindex = t})[1e6] = 1",
		"t = {[1e6] = 1}",
		"while true do table.insert(t, 1) end",
		"for i = 1, 1e9 do t[-i] = i end",
		"for i = 1, 1e9 do t['k' .. i] = i end",
		"while true do t = {t} end",
		"while true do t = {t, 2, 3} end",
		"while true do t = {t" + strings.Repeat(", k = nil", 100) + "} end",
		"local function f() return {" + strings.Repeat("1, ", 5000) + "f()} end f()",
		"while true do t = {next = t} end",
		"while true do local u = {} u.next, u[true], u[1] = t, 1, 1 t = u end",
		"local u = {} while true do t = {t, unpack(u, 1, 5000)} end",
		"while true do local last = t t = function() return last end end",
		"while true do local last = t local function f() return last end t = f end",
		"for i = 1, 1e9 do t[i] = select(2, pcall(error, s)) end",
		"local function f() pcall(f) end f()",
	} {
		vm := NewVM()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		out, err := runScript(t, vm, guarded(body), limits)
		runtime.ReadMemStats(&after)
		if allocated := int(after.TotalAlloc - before.TotalAlloc); !errors.Is(err, ErrMemory) || allocated > 4*limits.Bytes {
			t.Errorf("%.80s: %q, %v, after %d bytes", body, out, err, allocated)
		}
	}
	if _, err := runScript(t, NewVM(), "local t = {} for i = 1, 40 do t = {t, t} end return t", limits); !errors.Is(err, ErrMemory) {
		t.Errorf("a large reply: %v", err)
	}
}

func TestRecursionIsAnError(t *testing.T) {
	vm := NewVM()
	limits := Limits{Steps: 10_000_000, Time: time.Hour, Bytes: 64 << 20}
	for source, want := range map[string]string{
		"local function f() return 1 + f() end f()":                           "stack overflow",
		"local function f() ('x'):gsub('.', f) end f()":                       "stack overflow",
		"local function f(...) return f(1, unpack({}, 1, 1e6)) end f()":       "too many results",
		"return ('x'):rep(1e4):find(('x?'):rep(1e4))":                         "pattern too complex",
		"return cjson.decode(('['):rep(1e5))":                                 "too many nested",
		"local t = {} t[1] = t return t":                                      "reached lua stack limit",
		"local t = {} setmetatable(t, {__newindex = t}) t.x = 1":              "loop in settable",
		"local function f(n) return n == 0 and error('end') or f(n) end f(0)": "user_script:1: end",
	} {
		if out, err := runScript(t, vm, source, limits); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %.200q, %v", source, out, err)
		}
	}
	for _, source := range []string{"return " + strings.Repeat("{", 50_000) + strings.Repeat("}", 50_000),
		"return 1" + strings.Repeat("+a", 50_000), strings.Repeat(" ", SourceBytesMax+1), "return +", "::a:: goto a",
		"#!js\nreturn 1", "#!lua"} {
		if _, err := Compile([]byte(source)); err == nil {
			t.Errorf("%.30q has compiled", source)
		}
	}
}

// A script can change nothing that the next one sees, and has no way out of the interpreter.
func TestScriptsAreIsolated(t *testing.T) {
	vm := NewVM()
	for _, table := range []string{"_G", "redis", "string", "math", "cjson", "table", "bit", "getmetatable('')"} {
		for _, change := range []string{"T.x = 1", "T.x, T.y = 1, 2", "function T.x() end", "function T:x() end", "rawset(T, 'x', 1)",
			"table.insert(T, 1)", "setmetatable(T, {})", "setmetatable({}, {__newindex = T}).x = 1", "getmetatable(T).x = 1"} {
			source := "local T = " + table + " " + change
			if out, err := runScript(t, vm, source, testLimits); err != nil || !strings.HasPrefix(out, "-ERR") {
				t.Errorf("%s: %q, %v", source, out, err)
			}
		}
	}
	for _, name := range []string{"x", "os", "io", "debug", "package", "require", "dofile", "loadfile", "loadstring", "load", "print",
		"getfenv", "setfenv", "coroutine"} {
		if out, _ := runScript(t, vm, "return "+name, testLimits); !strings.Contains(out, "nonexistent global variable") {
			t.Errorf("%s: %q", name, out)
		}
	}
}

func FuzzScript(f *testing.F) {
	f.Add("local t = {1, a = 'b'} t[2], t.c = ('%s'):format(t.a), cjson.encode(t) return {t, t.c:match('(%w+)')}")
	f.Add("local function f(...) return pcall(redis.call, ...) end for i = 1, 3 do f('set', i .. 'x') end")
	vm := NewVM()
	f.Fuzz(func(t *testing.T, source string) {
		if _, err := Compile([]byte(source)); err != nil {
			return
		}
		if out, err := runScript(t, vm, source, testLimits); (err == nil) != strings.HasSuffix(out, "\r\n") {
			t.Errorf("%q, %v", out, err)
		}
		if out, err := runScript(t, vm, "return #KEYS + 1", testLimits); out != ":1\r\n" {
			t.Errorf("the next script: %q, %v", out, err)
		}
	})
}

func BenchmarkRateLimit(b *testing.B) {
	p, err := Compile([]byte(`local n = redis.call("incrby", KEYS[1], ARGV[1])
		if n == 1 then redis.call("pexpire", KEYS[1], ARGV[2]) end
		return {n, redis.call("pttl", KEYS[1])}`))
	if err != nil {
		b.Fatal(err)
	}
	vm, reply := NewVM(), []byte(":7\r\n")
	r := Request{Program: p, Keys: [][]byte{[]byte("key")}, Args: [][]byte{[]byte("1"), []byte("60000")}, Limits: testLimits,
		Call: func([][]byte) ([]byte, error) { return reply, nil }}
	var out resp.Reply
	for b.Loop() {
		out.Bytes = out.Bytes[:0]
		if vm.Run(b.Context(), r, &out) != nil {
			b.Fatal("aborted")
		}
	}
}

func BenchmarkLanguage(b *testing.B) {
	for _, c := range [][2]string{
		{"count", "local n = 0 for i = 1, 1000 do if i > n then n = n + 1 end end"},
		{"sum", "local s = 0 for i = 1, 1000 do s = s + i end"},
		{"arithmetic", "local s = 1 for i = 1, 1000 do s = (s * 31 + i / 2) % 1000003 end"},
		{"power", "local s for i = 1, 100 do s = 2 ^ (i % 8) + math.exp(-i / 10) end"},
		{"append", "local t = {} for i = 1, 1000 do t[#t + 1] = i end for _, v in ipairs(t) do end"},
		{"queue", "local t = {} for i = 1, 1000 do table.insert(t, 1, i) end while t[1] do table.remove(t, 1) end"},
		{"fields", "local t = {} for i = 1, 1000 do t['k' .. i] = i end for k in pairs(t) do end"},
		{"records", "for i = 1, 1000 do local t = {i, a = i, b = 2} end"},
		{"sort", "local t = {} for i = 1, 1000 do t[i] = i * 7919 % 1009 end table.sort(t)"},
		{"json", `for i = 1, 100 do cjson.encode(cjson.decode('{"tokens":5,"last":1700000000.5,"tags":["a","b"]}')) end`},
	} {
		b.Run(c[0], func(b *testing.B) {
			p, err := Compile([]byte(c[1]))
			if err != nil {
				b.Fatal(err)
			}
			vm, out := NewVM(), resp.Reply{}
			for b.Loop() {
				out.Bytes = out.Bytes[:0]
				if vm.Run(b.Context(), Request{Program: p, Limits: testLimits}, &out) != nil {
					b.Fatal("aborted")
				}
			}
		})
	}
}
