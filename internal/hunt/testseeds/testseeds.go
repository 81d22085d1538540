// Package testseeds reads the environment variables that choose the seeds of a simulation of real goroutines. They are
// those of package simtest. It also tells which seeds the flag -run selects.
package testseeds

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"testing"
)

const (
	baseVariable   = "SEAWORTHY_BASE"
	countVariable  = "SEAWORTHY_SEEDS"
	replayVariable = "SEAWORTHY_REPLAY"
)

// Range is Count consecutive seeds.
type Range struct {
	First, Count uint64
	// Selected means that the user has asked for this one seed.
	Selected bool
}

// Read returns the seeds of a test that asks for count of them, which must be positive. SEAWORTHY_BASE sets the first,
// and SEAWORTHY_SEEDS can lower their number. It cannot raise it, because a number that suits package simtest would take
// hours here. If the variable named single is set, it selects one seed instead.
func Read(count int, single string) (Range, error) {
	if os.Getenv(single) != "" {
		seed, err := number(single, 0, 10)
		return Range{First: seed, Count: 1, Selected: true}, err
	}

	first, err := number(baseVariable, 1, 0)
	if err != nil {
		return Range{}, err
	}
	most, err := number(countVariable, math.MaxUint64, 0)
	if err != nil {
		return Range{}, err
	}

	r := Range{First: first, Count: min(uint64(count), most), Selected: most == 1 && os.Getenv(baseVariable) != ""}
	switch {
	case r.Count == 0:
		return r, fmt.Errorf("%s is 0: no seed would be run, and the test would pass", countVariable)
	case first > math.MaxUint64-(r.Count-1):
		return r, fmt.Errorf("%d seeds from %d on go beyond the largest seed", r.Count, first)
	}
	return r, nil
}

func number(variable string, fallback uint64, base int) (uint64, error) {
	text := os.Getenv(variable)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseUint(text, base, 64)
	if err != nil {
		return 0, fmt.Errorf("%s=%q: want a number from 0 to 2^64-1", variable, text)
	}
	return n, nil
}

// SkipDuringReplay skips the test if SEAWORTHY_REPLAY is set. It is for simulations that leave nothing for that variable
// to name, and whose reports would bury the one that the user has asked for.
func SkipDuringReplay(t testing.TB) {
	t.Helper()
	if os.Getenv(replayVariable) != "" {
		t.Skipf("%s names a failure of another test", replayVariable)
	}
}

// Select returns the assignments that select one seed, to put before a shell command.
func Select(seed uint64) string {
	return fmt.Sprintf("%s=%d %s=1", baseVariable, seed, countVariable)
}
