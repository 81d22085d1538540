// Package testsize chooses how much work the tests do. By default they use few seeds and small sizes, and the slowest
// are skipped, so that go test ./... is quick. SEAWORTHY_SLOW=1 adds them at a medium size, as .ci/nightly does.
// SEAWORTHY_FULL=1 runs every test at full size, as a release does.
package testsize

import (
	"flag"
	"os"
	"testing"
)

// Full reports whether tests run at full size.
func Full() bool { return os.Getenv("SEAWORTHY_FULL") != "" }

// Quick reports whether tests run at their smallest size, which is the default.
func Quick() bool { return !Full() && os.Getenv("SEAWORTHY_SLOW") == "" }

// Scale returns quick by default, medium with SEAWORTHY_SLOW, and full with SEAWORTHY_FULL.
func Scale[T any](quick, medium, full T) T {
	switch {
	case Quick():
		return quick
	case Full():
		return full
	}
	return medium
}

// Pick is Scale for a size that only a full run raises.
func Pick[T any](usual, full T) T { return Scale(usual, usual, full) }

// Reduce is Scale for a size that only a quick run lowers.
func Reduce[T any](quick, usual T) T { return Scale(quick, usual, usual) }

// Slow skips a test that takes seconds even at its smallest size, unless a larger size or -run has selected it.
func Slow(t testing.TB) {
	t.Helper()
	if Quick() && !isSelected() {
		t.Skip("this test is slow; SEAWORTHY_SLOW=1 runs it")
	}
}

// VerySlow is Slow for a test that -short also skips, such as one that mostly runs other programs. Such a test
// would add much time and no coverage to a run with the race detector.
func VerySlow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("this test is too slow for -short")
	}
	Slow(t)
}

// FullOnly is VerySlow for a test that runs only at full size, or if -run has selected it. It suits a test that hunts
// planted bugs or compiles the library again, which checks a tool more than it checks a change.
func FullOnly(t testing.TB) {
	t.Helper()
	if !Full() && !isSelected() {
		t.Skip("this test is very slow; SEAWORTHY_FULL=1 runs it")
	}
	VerySlow(t)
}

func isSelected() bool { return flag.Lookup("test.run").Value.String() != "" }
