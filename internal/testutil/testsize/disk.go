package testsize

import (
	"os"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// SegmentBytes returns the size of the log's segments in tests, or zero for the default if tests run at full size. Each
// new replica fills a whole segment, so the default makes a thousand replicas write 16 GiB.
func SegmentBytes() int64 { return Pick[int64](256<<10, 0) }

// UseSmallSegments gives SegmentBytes to all replicas of this process whose directories are temporary, unless a test
// mounts another system there. A package whose tests start many replicas calls it from an init function.
func UseSmallSegments() {
	system.Mount(os.TempDir(), Machine{})
	system.Mount(memoryRoot, Machine{})
	if dir := os.Getenv("GOTMPDIR"); dir != "" { // t.TempDir prefers it
		system.Mount(dir, Machine{})
	}
}

// Machine is the real machine, with SegmentBytes.
type Machine struct{ system.OS }

// SegmentBytes implements system.System.
func (Machine) SegmentBytes() int64 { return SegmentBytes() }

const (
	memoryRoot = "/dev/shm"
	// memoryFreeMin is several times what the tests hold at once. A container often has only 64 MiB there.
	memoryFreeMin = 3 << 30
)

// TempDir is t.TempDir for a test that writes hundreds of megabytes, and does not examine the real disk. It uses a file
// system in memory if the machine has a large one, unless tests run at full size.
func TempDir(t testing.TB) string {
	t.Helper()
	if Full() || (system.OS{}).DiskFree(memoryRoot) < memoryFreeMin {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(memoryRoot, "seaworthy-test")
	if err != nil { // it may be read-only
		return t.TempDir()
	}

	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
