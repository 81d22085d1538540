package testsize

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
)

// gcPercent is the setting of simrun.
const gcPercent = 400

// CollectLessOften trades memory for speed, unless GOGC is set. A package whose tests allocate much and retain little
// calls it from an init function.
func CollectLessOften() {
	if os.Getenv("GOGC") == "" && !runsBenchmarks() {
		debug.SetGCPercent(gcPercent)
	}
}

// UseOneThreadIfQuick limits a quick run to one thread, unless GOMAXPROCS is set. A package whose clusters run in virtual
// time calls it from an init function. Their goroutines mostly take turns, so more threads only spin and wake each other.
func UseOneThreadIfQuick() {
	if Quick() && os.Getenv("GOMAXPROCS") == "" && !runsBenchmarks() {
		runtime.GOMAXPROCS(1)
	}
}

// runsBenchmarks reports whether go test has the flag -bench. Benchmarks keep the runtime's defaults. An init function runs
// before the flags are parsed.
func runsBenchmarks() bool {
	return slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
}

// UseFewChecksIfQuick makes rapid.Check draw 20 cases instead of 100 in a quick run, unless -rapid.checks says otherwise.
// A package whose tests import rapid may call it from an init function.
func UseFewChecksIfQuick() {
	if !Quick() {
		return
	}
	if err := flag.Set("rapid.checks", "20"); err != nil {
		panic(err)
	}
}

// SkipFirstSeedIfQuick makes the simulations of a quick run begin at seed 2, unless SEAWORTHY_BASE is set. In
// servertest.Simulate, seed 1 draws a plan that costs several times as much. A package calls it from an init function.
func SkipFirstSeedIfQuick() {
	if _, set := os.LookupEnv("SEAWORTHY_BASE"); Quick() && !set {
		os.Setenv("SEAWORTHY_BASE", "2")
	}
}
