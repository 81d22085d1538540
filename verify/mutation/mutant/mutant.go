// Package mutant is the runtime support for code that package mutation has instrumented. At each mutation site, that
// code calls this package to ask whether the site is the active mutant. No other code may import it.
//
// Sites are numbered from 1. A process has at most one active mutant, and records which sites it reaches.
package mutant

import (
	"cmp"
	"os"
	"strconv"
)

// These environment variables select the active mutant, if any, and the file that receives the coverage. The file has
// one byte per site, which is 1 if the site was reached.
const (
	Active = "SEAWORTHY_MUTANT"
	Seen   = "SEAWORTHY_MUTANT_SEEN"
)

// NumberMax is the largest site number.
const NumberMax = 1<<15 - 1

var (
	active = number()
	seen   = note(os.Getenv(Seen))
)

func number() int {
	n, err := strconv.Atoi(os.Getenv(Active))
	if err != nil {
		return 0
	}
	return n
}

// On reports whether n is the active mutant.
func On(n int) bool {
	seen[n] = 1
	return n == active
}

// Condition returns c, and !c in the mutant.
func Condition(n int, c bool) bool { return c != On(n) }

// Less returns a < b, and a <= b in the mutant.
func Less[T cmp.Ordered](n int, a, b T) bool { return a < b || (a == b && On(n)) }

// LessEqual returns a <= b, and a < b in the mutant.
func LessEqual[T cmp.Ordered](n int, a, b T) bool { return a < b || (a == b && !On(n)) }

// Greater returns a > b, and a >= b in the mutant.
func Greater[T cmp.Ordered](n int, a, b T) bool { return a > b || (a == b && On(n)) }

// GreaterEqual returns a >= b, and a > b in the mutant.
func GreaterEqual[T cmp.Ordered](n int, a, b T) bool { return a > b || (a == b && !On(n)) }

// Number returns v. In the mutant it is one more if it is small, and otherwise half as large.
func Number[T ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64](n int, v T) T {
	switch {
	case !On(n):
		return v
	case v < 16:
		return v + 1
	}
	return v / 2
}

// NoError returns err, and nil in the mutant.
func NoError(n int, err error) error {
	if err != nil && On(n) {
		return nil
	}
	return err
}
