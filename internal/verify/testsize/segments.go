package testsize

import (
	"os"

	"github.com/seaworthy-raft/seaworthy/internal/system"
)

// SegmentBytes returns the size of the log's segments in tests, or zero for the default if tests run at full size. Each
// new replica fills a whole segment, so the default makes a thousand replicas write 16 GiB.
func SegmentBytes() int64 { return Pick[int64](256<<10, 0) }

// UseSmallSegments gives SegmentBytes to all replicas of this process whose directories are temporary, unless a test
// mounts another system there. A package whose tests start many replicas calls it from an init function.
func UseSmallSegments() {
	system.Mount(os.TempDir(), Machine{})
	if dir := os.Getenv("GOTMPDIR"); dir != "" { // t.TempDir prefers it
		system.Mount(dir, Machine{})
	}
}

// Machine is the real machine, with SegmentBytes.
type Machine struct{ system.OS }

// SegmentBytes implements system.System.
func (Machine) SegmentBytes() int64 { return SegmentBytes() }
