package lua

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const spaces = " \t\n\v\f\r"

// parseNumber converts text as C's strtod does.
func parseNumber(text string) (float64, bool) {
	text = strings.Trim(text, spaces)
	if len(text) > 1024 || strings.Contains(text, "_") {
		return 0, false
	}
	if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
		text += "p0"
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// formatNumber formats n as C's printf does with "%.*g".
func formatNumber(n float64, digits int) string {
	switch {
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

// toInt64 truncates n. Out of range it gives the smallest integer, as Redis does on amd64.
func toInt64(n float64) int64 {
	if !(n > math.MinInt64 && n < math.MaxInt64) {
		return math.MinInt64
	}
	return int64(n)
}

func checkNumber(L *lua.LState, i int) float64 {
	n, ok := toNumber(L.Get(i))
	if !ok {
		L.TypeError(i, lua.LTNumber)
	}
	return n
}

// checkInt returns an integer argument. It is clamped, so that the sum of two cannot overflow.
func checkInt(L *lua.LState, i int) int {
	const bound = math.MaxInt / 4
	if n := checkNumber(L, i); !math.IsNaN(n) {
		return int(max(min(n, bound), -bound))
	}
	return 0
}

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

// stringArithmetic returns metamethods for strings. They replace the interpreter's conversion, which reads "010" as 8.
func (v *VM) stringArithmetic() map[string]lua.LGFunction {
	all := map[string]lua.LGFunction{"__unm": func(L *lua.LState) int { return push(L, lua.LNumber(-checkNumber(L, 1))) }}
	for event, operator := range map[string]func(a, b float64) float64{
		"__add": func(a, b float64) float64 { return a + b },
		"__sub": func(a, b float64) float64 { return a - b },
		"__mul": func(a, b float64) float64 { return a * b },
		"__div": func(a, b float64) float64 { return a / b },
		"__mod": func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) },
		"__pow": math.Pow,
	} {
		all[event] = func(L *lua.LState) int {
			a, okA := toNumber(L.Get(1))
			if b, okB := toNumber(L.Get(2)); okA && okB {
				return push(L, lua.LNumber(operator(a, b)))
			}
			callBinary(L, event, "perform arithmetic on", L.Get(1), L.Get(2), okA)
			return 1
		}
	}
	return all
}

// completeMath corrects the interpreter's math library, and gives each run a random generator of its own.
func (v *VM) completeMath(L *lua.LState, library *lua.LTable) {
	library.ForEach(func(_, value lua.LValue) {
		if f, ok := value.(*lua.LFunction); ok {
			inner := f.GFunction
			f.GFunction = func(L *lua.LState) int {
				for i := 1; i <= L.GetTop(); i++ {
					if L.Get(i).Type() == lua.LTString {
						L.Replace(i, lua.LNumber(checkNumber(L, i)))
					}
				}
				return inner(L)
			}
		}
	})
	library.RawSetString("huge", lua.LNumber(math.Inf(1)))
	library.RawSetString("mod", library.RawGetString("fmod"))
	L.SetFuncs(library, map[string]lua.LGFunction{"log10": log10, "random": v.mathRandom, "randomseed": func(L *lua.LState) int {
		v.random = rand.New(rand.NewPCG(uint64(checkInt(L, 1)), 0))
		return 0
	}})
}

// log10 is exact for powers of ten, as in C, because scripts count digits with it. Go's function is not.
func log10(L *lua.LState) int {
	n := checkNumber(L, 1)
	log := math.Log10(n)
	if whole := math.Round(log); math.Pow10(int(whole)) == n {
		log = whole
	}
	return push(L, lua.LNumber(log))
}

func (v *VM) mathRandom(L *lua.LState) int {
	if v.random == nil {
		v.random = rand.New(rand.NewPCG(rand.Uint64(), 0))
	}
	if L.GetTop() == 0 {
		return push(L, lua.LNumber(v.random.Float64()))
	}
	low, high := 1, checkInt(L, 1)
	if L.GetTop() > 1 {
		low, high = high, checkInt(L, 2)
	}
	if low > high {
		L.ArgError(L.GetTop(), "interval is empty")
	}
	return push(L, lua.LNumber(low+v.random.IntN(high-low+1)))
}

// bitLibrary implements LuaBitOp, whose results are signed 32-bit integers.
func (v *VM) bitLibrary() map[string]lua.LGFunction {
	word := func(L *lua.LState, i int) uint32 { return uint32(toInt64(math.RoundToEven(checkNumber(L, i)))) }
	fold := func(least int, operator func(a, b uint32) uint32) lua.LGFunction {
		return func(L *lua.LState) int {
			result := word(L, 1)
			for i := 2; i <= max(L.GetTop(), least); i++ {
				result = operator(result, word(L, i))
			}
			return push(L, lua.LNumber(int32(result)))
		}
	}
	unary := func(operator func(uint32) uint32) lua.LGFunction {
		return func(L *lua.LState) int { return push(L, lua.LNumber(int32(operator(word(L, 1))))) }
	}
	return map[string]lua.LGFunction{
		"tobit":   unary(func(a uint32) uint32 { return a }),
		"bnot":    unary(func(a uint32) uint32 { return ^a }),
		"bswap":   unary(bits.ReverseBytes32),
		"band":    fold(1, func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(1, func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(1, func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  fold(2, func(a, n uint32) uint32 { return a << (n & 31) }),
		"rshift":  fold(2, func(a, n uint32) uint32 { return a >> (n & 31) }),
		"arshift": fold(2, func(a, n uint32) uint32 { return uint32(int32(a) >> (n & 31)) }),
		"rol":     fold(2, func(a, n uint32) uint32 { return bits.RotateLeft32(a, int(n&31)) }),
		"ror":     fold(2, func(a, n uint32) uint32 { return bits.RotateLeft32(a, -int(n&31)) }),
		"tohex": func(L *lua.LState) int {
			digits, layout := optionalInt(L, 2, 8), "%08x"
			if digits < 0 {
				digits, layout = -digits, "%08X"
			}
			return push(L, v.copyOf(fmt.Appendf(nil, layout, word(L, 1))[8-min(digits, 8):]))
		},
	}
}
