-- One script on each line. KEYS is {"a", "b"} and ARGV is {"10", "x y"}.

-- Conversions to replies
return
return {1, 2.9, -2.9, "x", true, false, {1, {2}}, nil, 3}
return {KEYS, ARGV, #KEYS}
return {ok = "FINE"}
return {err = "MY problem"}
return {1, {err = "E inner"}, {ok = "a\r\nb"}}
return {redis.status_reply("GOOD"), redis.error_reply("bad"), redis.error_reply("CODE bad"), redis.error_reply("-X y")}
return {map = {a = 1}}
return {2^53, -2^63, function() end, cjson.null}
return 1, 2
return {big_number = "123456789012345678901234567890"}

-- Commands
return {redis.call("set", KEYS[1], 1.5), redis.call("get", KEYS[1]), redis.call("get", "none"), redis.call("mget", "a", "none")}
return {type(redis.call("get", "none")), redis.call("set", "a", 1).ok, type(redis.call("incr", "a"))}
local all = {} for i, n in ipairs{0.1, 1e15, 1e17, 2^53, -0.5, 1/3, 100000000} do redis.call("set", "a", n) all[i] = redis.call("get", "a") end return all
redis.call("set", "a", "x") return redis.call("incr", "a")
return redis.pcall("incr", "a")
return redis.pcall("incr", "a").err
return {pcall(redis.call, "incr", "a")}
return redis.call("get")
return redis.call()
return redis.call("get", {})
return redis.call("multi")
redis.call("set", "b", "kept") error({err = "STOP here"})
return redis.call("get", "b")
redis.call("set", "b", 1, "px", 1e9) return {redis.call("pttl", "b") > 9e8, redis.call("persist", "b"), redis.call("ttl", "b")}
redis.setresp(3) return type(redis.call("get", "none"))
return {redis.sha1hex(""), redis.replicate_commands(), redis.LOG_WARNING, redis.call("ping"), redis.call("echo", 5)}

-- The sandbox
return missing
leak = 1
redis.call = nil
string.rep = nil
function global() end
return (pcall(rawset, _G, "leak", 1))
return {(pcall(setmetatable, _G, {})), (pcall(setmetatable, redis, {})), (pcall(rawset, cjson, "x", 1))}
return {(pcall(function() return os.getenv("HOME") end)), (pcall(function() return io end)), (pcall(function() return require end)), (pcall(function() return dofile end))}
KEYS[1] = "changed" table.remove(ARGV) return {KEYS, ARGV}

-- Errors
error("plain")
error("bare", 0)
return {pcall(error, "x")}
return {pcall(function() error("y") end)}
return {select(2, pcall(function() error({code = 7}) end)).code}
return {xpcall(function() error("z", 0) end, function(e) return e .. "!" end)}
return {pcall(function() assert(false, "100% sure") end)}
local n = 0 local function add() n = n + 1 end pcall(error) add() pcall(function() add() error() end) add() return n
local f pcall(function() local x = 5 f = function() return x end error() end) local a, b, c = 1, 2, 3 return f()
local function deep(n) if n == 0 then return 0 end return 1 + select(2, pcall(deep, n - 1)) end return deep(20)
return {(pcall(function() return {} .. "x" end)), (pcall(function() local t = {} t[nil] = 1 end)), (pcall(function() return "a" + 1 end))}

-- Numbers
return {tostring(1e15), tostring(1e14), tostring(0.1 + 0.2), 1e100 .. "", 1/3 .. "", tostring(1700000000123456), tostring(1e-5), tostring(100)}
return {tostring(math.huge), tostring(-1/0), tostring(2^31), tostring(-0.25)}
local all = {} for i, s in ipairs{"1e3", " 5 ", "0x1F", "010", "", "1_0", ".5", "5.", "1e", "abc", "-3"} do all[i] = tostring(tonumber(s)) end return all
return {tonumber("ff", 16), tonumber("101", 2), tostring(tonumber("9", 8)), tostring(tonumber(false)), 010, 0x10}
return {"010" + 1, ARGV[1] * 2, ARGV[1] % 3, -ARGV[1], "2" ^ "3", -7 % 3, 7 % -3, tostring(5.5 % 2)}
local sum = 0 for i = 1, ARGV[1], "2" do sum = sum + i end return sum
return {math.floor("2.5"), math.ceil(-2.5), math.max(1, ARGV[1]), math.min(3, 2), math.fmod(-7, 3), math.abs(-2), math.random(5, 5)}
return {bit.band(12, 10), bit.bor(1, 2, 4), bit.bxor(5, 1), bit.lshift(1, 31), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.bnot(0), bit.tohex(255), bit.tohex(255, -4), bit.rol(1, 33), bit.tobit(2^32 + 5)}

-- Strings
return string.format("%d %5d %-5d| %05d %x %X %o %c %% %s %5s|%-5s|%.2s", 1.9, 2, 3, 4, 255, 255, 8, 65, 1.5, "a", "b", "xyz")
return string.format("%f %.2f %10.3f %g %g %e %.17g %.0f %+d %i", 1.5, 2.345, 3, 1e20, 0.1, 1234.5, 0.1, 2.5, 3, "7")
return string.format("%q %d", 'a"b\\\n', 1700000000123456)
return {(pcall(string.format, "%100d", 1)), (pcall(string.format, "%d")), (pcall(string.format, "%y", 1)), (pcall(string.format, "%", 1))}
local s = "hello" return {s:sub(2), s:sub(-3, -2), s:sub(0), s:sub(4, 2), s:sub(2, 99), s:upper(), ("A\200"):lower(), s:reverse(), s:len(), s:rep(2), s:rep(-1), s:byte(1, 3)}
return {string.char(104, 105), ("abc"):byte(-1), string.len(123), ("a.b"):find(".", 1, true)}
return {("abc"):gsub("%w", {a = 1, b = false}), ("abc"):gsub(".", function(c) return c:upper() end, 2), ("a b"):gsub("(%w) (%w)", "%2 %1 %%")}
local function two() return "a", "b" end return {"x" .. two(), 1 .. 2 .. "z", two() .. "y"}

-- Tables and functions
local t = {3, 1, 2} table.sort(t) table.insert(t, 9) table.insert(t, 1, 0) return {table.remove(t), table.remove(t, 2), table.concat(t, ","), #t, table.getn(t), table.maxn({[7] = 1}), unpack(t, 2)}
local t = {1, 2, 3} t[3] = nil table.insert(t, 1, 0) table.sort(t, function(a, b) return a > b end) return {table.remove(t), t}
local a, b, t = 1, 2, {} a, b = b, a t[a], t.x, a = 10, 20, 30 return {a, b, t[2], t.x}
local i, t = 1, {} i, t[i] = i + 1, 20 local x, y = {}, 5 x.a, x.b, y = unpack{1, 2} return {i, t[1], x.a, x.b, tostring(y)}
local function f(s) s = s .. "x" return s end local function g(a, t) t = {a, t} return t end return {f("a"), g(1, 2)}
local function f(...) local t = {...} return select("#", ...), #t, select(-1, ...) end return {f(1, 2, 3)}
local function f() return 1, 2 end local t = {f(), f()} local u = {7, x = f()} return {t, u, {(f())}}
local log = {} local t = setmetatable({}, {__newindex = function(t, k, v) rawset(t, k, v * 2) end, __index = function(_, k) return k end}) t.a = 1 t.a = t.a + 1 return {t.a, t.b}
local m = {__concat = function(a, b) return "cat" end, __add = function() return 7 end, __tostring = function() return "me" end, __call = function(_, x) return x end} local t = setmetatable({}, m) return {"a" .. "b" .. t, t .. 1, "1" + t, tostring(t), t(3)}
local o = {inner = {}} function o.inner:get(x) return self.v + x end function o.make() return 4 end o.inner.v = o.make() return o.inner:get(1)
local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(15)
local fs = {} for i = 1, 3 do fs[i] = function() return i end end local n = 0 for k, v in pairs{a = 1, b = 2, 3} do n = n + v end repeat local d = true until d return {fs[1](), fs[3](), n}
local t = {} for i = 1, 5000 do t[i] = i end return select("#", unpack(t))
local f = 1 local f = function() return f end return type(f())
local t = {[20261226] = 1} t[20261227] = 2 local n = 0 for _, v in pairs(t) do n = n + v end return {n, t[20261227], #t}

-- JSON
return {cjson.encode({1, "a/\"\n\1\200", true, cjson.null, {}, {x = 0.1}, 1e15}), cjson.encode({[1] = 1, [3] = 3}), cjson.encode("s")}
local v = cjson.decode(' {"a": [1, 2.5e1, "\\u00e9\\ud83d\\ude00\\n", null, false], "b": {}} ') return {v.a, v.a[4] == cjson.null, type(v.b)}
local all = {} for i, s in ipairs{"", "{", "[1,]", '{"a" 1}', '"\\x"', "1 2", '"\\ud800"', "nul", '"a'} do all[i] = (pcall(cjson.decode, s)) end return all
local t = {} t.t = t return {(pcall(cjson.encode, t)), (pcall(cjson.encode, {[100] = 1})), (pcall(cjson.encode, 1/0)), (pcall(cjson.encode, type))}
local t = {tostring(math.log10(0))} for i = -22, 22 do t[#t + 1] = math.floor(math.log10("1e" .. i)) end return t
