// Package probe is called by the code that package worker inserts into the product's source, when it builds the
// simulation. No other build links the product with it. Its state is global, because a worker process makes one run.
package probe

import "cmp"

type integer interface {
	~int | ~int32 | ~int64 | ~uint | ~uint32 | ~uint64 | ~uintptr
}

// lowered has the value of each limit in this run, or zero for the product's own.
var lowered = map[string]int64{}

// Lower lowers a limit, unless value is zero. It must precede the run.
func Lower(name string, value int64) { lowered[name] = value }

// Value replaces a use of a constant.
func Value[T integer](name string, constant T) T {
	if value := lowered[name]; value != 0 {
		return T(min(value, int64(constant)))
	}
	return constant
}

// Compare replaces the comparison of a quantity with a constant, which thereby takes the type of the quantity.
func Compare[T integer](name string, quantity, constant T) int {
	return cmp.Compare(quantity, Value(name, constant))
}
