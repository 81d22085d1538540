//go:build seaworthy_exact

package serversim

import "runtime"

// Exact reports whether the Go runtime is patched, so that runs repeat exactly.
const Exact = true

func seedRuntime(seed uint64) { runtime.SeedSimulation(seed) }

// goroutines are those of one process.
type goroutines = runtime.SimulatedProcess
