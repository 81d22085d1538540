//go:build !seaworthy_exact

package serversim

// Exact reports whether the Go runtime is patched, so that runs repeat exactly.
const Exact = false

func seedRuntime(uint64) {}
