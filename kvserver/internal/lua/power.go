package lua

import "math"

// The C library rounds pow, exp and log correctly in all but a few cases. Go's are often off by one in the last bit, and
// Pow by far more for a large exponent, which shows in tostring and in math.floor(math.log(n) / math.log(10)). These
// versions compute with twice the precision, and round once.

// wide is the exact sum of two numbers, of which the second is below the last bit of the first.
type wide struct{ high, low float64 }

var ln2 = wide{math.Ln2, math.Ln2 - 0x1.62e42fefa39efp-1}

func exactSum(a, b float64) wide {
	sum := a + b
	part := sum - a
	return wide{sum, (a - (sum - part)) + (b - part)}
}

func (a wide) plus(b wide) wide {
	sum := exactSum(a.high, b.high)
	return exactSum(sum.high, sum.low+a.low+b.low)
}

func (a wide) times(b wide) wide {
	product := float64(a.high * b.high) // the conversion prevents a fused multiply-add
	return exactSum(product, math.FMA(a.high, b.high, -product)+a.high*b.low+a.low*b.high)
}

func (a wide) inverse() wide {
	guess := 1 / a.high
	return exactSum(guess, (math.FMA(-guess, a.high, 1)-guess*a.low)*guess)
}

// expm1 returns e^a - 1 for |a| < 0.35: it sums the series for a/16, and doubles the argument four times.
func (a wide) expm1() wide {
	a = wide{a.high / 16, a.low / 16}
	var sum wide
	for n := 11.0; n >= 1; n-- {
		sum = sum.plus(wide{high: 1}).times(a.times(wide{high: n}.inverse()))
	}
	for range 4 {
		sum = sum.times(sum.plus(wide{high: 2}))
	}
	return sum
}

// exp returns e^a for |a| < 800.
func (a wide) exp() float64 {
	twos := math.Round(a.high / math.Ln2)
	return math.Ldexp(a.plus(ln2.times(wide{high: -twos})).expm1().plus(wide{high: 1}).high, int(twos))
}

// wideLog returns the logarithm of a positive, finite x. It improves Go's by one step of Newton's method.
func wideLog(x float64) wide {
	fraction, twos := math.Frexp(x)
	if fraction < math.Sqrt2/2 {
		fraction, twos = 2*fraction, twos-1
	}
	guess := math.Log(fraction)
	correction := wide{high: -guess}.expm1().times(wide{high: fraction}).plus(wide{high: fraction - 1})
	return correction.plus(wide{high: guess}).plus(ln2.times(wide{high: float64(twos)}))
}

func isOrdinary(x float64) bool { return x != 0 && !math.IsInf(x, 0) && !math.IsNaN(x) }

func exp(x float64) float64 {
	if math.Abs(x) < 800 {
		return wide{high: x}.exp()
	}
	return math.Exp(x)
}

func log(x float64) float64 {
	if x > 0 && isOrdinary(x) {
		return wideLog(x).high
	}
	return math.Log(x)
}

var log10e = wideLog(10).inverse()

func log10(x float64) float64 {
	if x > 0 && isOrdinary(x) {
		return wideLog(x).times(log10e).high
	}
	return math.Log10(x)
}

func pow(x, y float64) float64 {
	base, whole := math.Abs(x), y == math.Floor(y)
	switch {
	case !isOrdinary(x) || !isOrdinary(y):
		return math.Pow(x, y)
	case x < 0 && !whole:
		return invalid
	case x < 0 && math.Floor(y/2) != y/2:
		return -pow(base, y)
	case base == 1:
		return 1
	}
	switch size := y * math.Log(base); {
	case math.Abs(size) >= 799:
		return math.Exp(size)
	case !whole || math.Abs(y) > 1024 || math.Abs(size) > 600:
		return wideLog(base).times(wide{high: y}).exp()
	}
	result := wide{high: 1}
	for square, n := (wide{high: base}), int(math.Abs(y)); n > 0; square, n = square.times(square), n/2 {
		if n%2 == 1 {
			result = result.times(square)
		}
	}
	if y < 0 {
		result = result.inverse()
	}
	return result.high
}
