package lua

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

// invalid is the NaN that an invalid operation gives on amd64. Its sign shows: C prints it as "-nan".
var invalid = math.Copysign(math.NaN(), -1)

func (v *VM) mathLibrary(L *lua.LState) *lua.LTable {
	const radiansPerDegree = float64(math.Pi) / 180
	functions := map[string]lua.LGFunction{
		"min":   extreme(func(n, best float64) bool { return n < best }),
		"max":   extreme(func(n, best float64) bool { return n > best }),
		"ldexp": func(L *lua.LState) int { return push(L, lua.LNumber(math.Ldexp(checkNumber(L, 1), checkInt(L, 2)))) },
		"frexp": func(L *lua.LState) int {
			fraction, exponent := math.Frexp(checkNumber(L, 1))
			return push(L, lua.LNumber(fraction), lua.LNumber(exponent))
		},
		"modf": func(L *lua.LState) int {
			whole, fraction := math.Modf(checkNumber(L, 1))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole)
			}
			return push(L, lua.LNumber(whole), lua.LNumber(fraction))
		},
		"random": v.random,
		"randomseed": func(L *lua.LState) int {
			v.seeded, v.seed = true, uint64(uint32(checkInt(L, 1)))<<16|0x330e
			return 0
		},
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": exp, "log": log, "log10": log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "atan": math.Atan, "tanh": math.Tanh,
		"sinh": hyperbolic(math.Sinh), "cosh": hyperbolic(math.Cosh),
		// Go's Asin and Acos lose half of their digits near 1.
		"asin": func(x float64) float64 { return math.Atan2(x, math.Sqrt((1-x)*(1+x))) },
		"acos": func(x float64) float64 { return 2 * math.Atan2(math.Sqrt(1-x), math.Sqrt(1+x)) },
		"deg":  func(x float64) float64 { return x / radiansPerDegree },
		"rad":  func(x float64) float64 { return x * radiansPerDegree },
	} {
		failure := invalid
		if name == "asin" || name == "acos" || name == "log10" {
			failure = math.NaN()
		}
		functions[name] = func(L *lua.LState) int {
			x := checkNumber(L, 1)
			y := f(x)
			if math.IsNaN(y) && !math.IsNaN(x) {
				y = failure
			}
			return push(L, lua.LNumber(y))
		}
	}
	for name, f := range map[string]func(x, y float64) float64{"pow": pow, "atan2": math.Atan2, "fmod": fmod, "mod": fmod} {
		functions[name] = func(L *lua.LState) int { return push(L, lua.LNumber(f(checkNumber(L, 1), checkNumber(L, 2)))) }
	}
	library := v.library(L, functions)
	library.RawSetString("pi", lua.LNumber(math.Pi))
	library.RawSetString("huge", lua.LNumber(math.Inf(1)))
	return library
}

// extreme returns math.min or math.max. Unlike Go's, they skip a NaN unless it comes first.
func extreme(better func(n, best float64) bool) lua.LGFunction {
	return func(L *lua.LState) int {
		best := checkNumber(L, 1)
		for i := 2; i <= L.GetTop(); i++ {
			if n := checkNumber(L, i); better(n, best) {
				best = n
			}
		}
		return push(L, lua.LNumber(best))
	}
}

// hyperbolic keeps Go's Sinh and Cosh from overflowing before their results do.
func hyperbolic(f func(float64) float64) func(float64) float64 {
	return func(x float64) float64 {
		if math.Abs(x) > 700 {
			return f(x/2) * exp(math.Abs(x)/2)
		}
		return f(x)
	}
}

func fmod(x, y float64) float64 {
	if rest := math.Mod(x, y); !math.IsNaN(rest) {
		return rest
	}
	return invalid
}

// random has Redis's generator, which is lrand48 of POSIX, so that math.randomseed gives the same sequence.
func (v *VM) random(L *lua.LState) int {
	if !v.seeded {
		v.seeded, v.seed = true, rand.Uint64()
	}
	v.seed = (v.seed*0x5deece66d + 0xb) % (1 << 48)
	fraction := float64(v.seed>>17%math.MaxInt32) / math.MaxInt32
	var low, high int
	switch L.GetTop() {
	case 0:
		return push(L, lua.LNumber(fraction))
	case 1:
		low, high = 1, checkInt(L, 1)
	case 2:
		low, high = checkInt(L, 1), checkInt(L, 2)
	default:
		L.RaiseError("wrong number of arguments")
	}
	if low > high {
		L.ArgError(L.GetTop(), "interval is empty")
	}
	return push(L, lua.LNumber(math.Floor(fraction*float64(int32(high-low+1)))+float64(low)))
}

// checkWord converts an operand as LuaBitOp does: adding 2^52 + 2^51 moves the integer into the low bits of the
// mantissa. Beyond 2^51 that gives other bits than the operand's, and hash functions in scripts depend on which.
func checkWord(L *lua.LState, i int) uint32 {
	return uint32(math.Float64bits(checkNumber(L, i) + (1<<52 + 1<<51)))
}

// bitLibrary implements LuaBitOp, whose results are signed 32-bit integers.
func (v *VM) bitLibrary() map[string]lua.LGFunction {
	fold := func(operator func(a, b uint32) uint32) lua.LGFunction {
		return func(L *lua.LState) int {
			result := checkWord(L, 1)
			for i := 2; i <= L.GetTop(); i++ {
				result = operator(result, checkWord(L, i))
			}
			return push(L, lua.LNumber(int32(result)))
		}
	}
	unary := func(operator func(uint32) uint32) lua.LGFunction {
		return func(L *lua.LState) int { return push(L, lua.LNumber(int32(operator(checkWord(L, 1))))) }
	}
	shift := func(operator func(a uint32, n int) uint32) lua.LGFunction {
		return func(L *lua.LState) int {
			return push(L, lua.LNumber(int32(operator(checkWord(L, 1), int(checkWord(L, 2)&31)))))
		}
	}
	return map[string]lua.LGFunction{
		"tobit":   unary(func(a uint32) uint32 { return a }),
		"bnot":    unary(func(a uint32) uint32 { return ^a }),
		"bswap":   unary(bits.ReverseBytes32),
		"band":    fold(func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(a uint32, n int) uint32 { return a << n }),
		"rshift":  shift(func(a uint32, n int) uint32 { return a >> n }),
		"arshift": shift(func(a uint32, n int) uint32 { return uint32(int32(a) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
		"tohex": func(L *lua.LState) int {
			digits, layout := int64(8), "%08x"
			if L.Get(2) != lua.LNil {
				digits = int64(int32(checkWord(L, 2)))
			}
			if digits < 0 {
				digits, layout = -digits, "%08X"
			}
			return push(L, v.copyOf(fmt.Appendf(nil, layout, checkWord(L, 1))[8-min(digits, 8):]))
		},
	}
}
