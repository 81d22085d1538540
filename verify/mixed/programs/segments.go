package programs

import "github.com/seaworthy-raft/seaworthy/internal/host/system"

// UseSmallSegments shrinks the log segments and journals of this build. Filling those of the default size would take
// much of a run's CPU time. This is the package's only use of internal API, because kvd has no flag for it.
func UseSmallSegments() { system.Mount("/", smallSegments{}) }

type smallSegments struct{ system.OS }

// SegmentBytes implements system.System.
func (smallSegments) SegmentBytes() int64 { return 64 << 10 }
