// Package probe is called by the code that package worker inserts into the product's source, when it builds the
// simulation. No other build links the product with it. Its state is global, because a worker process makes one run.
package probe

import (
	"cmp"
	"sync/atomic"
)

type integer interface {
	~int | ~int32 | ~int64 | ~uint | ~uint32 | ~uint64 | ~uintptr
}

type limit struct {
	lowered int64 // or zero
	crossed atomic.Bool
}

var limits = map[string]*limit{}

// Declare makes a limit known, and lowers it unless value is zero. It must precede the run.
func Declare(name string, value int64) { limits[name] = &limit{lowered: value} }

// Crossed reports whether a quantity has reached a declared limit.
func Crossed(name string) bool { return limits[name].crossed.Load() }

// Value replaces a use of a constant.
func Value[T integer](name string, constant T) T {
	if l := limits[name]; l != nil && l.lowered != 0 {
		return T(min(l.lowered, int64(constant)))
	}
	return constant
}

// Compare replaces the comparison of a quantity with a bound that is computed from a limit.
func Compare[T integer](name string, quantity, bound T) int {
	if l := limits[name]; l != nil && quantity >= bound {
		l.crossed.Store(true)
	}
	return cmp.Compare(quantity, bound)
}

// CompareValue replaces the comparison of a quantity with the constant itself.
func CompareValue[T integer](name string, quantity, constant T) int {
	return Compare(name, quantity, Value(name, constant))
}
