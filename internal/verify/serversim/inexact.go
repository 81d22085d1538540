//go:build !seaworthy_exact

package serversim

// Exact reports whether the Go runtime is patched, so that runs repeat exactly.
const Exact = false

func seedRuntime(uint64) {}

// goroutines stands in for the goroutines of one process. Without the patch, they neither stop nor have their own clock.
type goroutines struct{}

func (*goroutines) Enter()             {}
func (*goroutines) SetFrozen(bool)     {}
func (*goroutines) SetWallClock(int64) {}
