// Package testsize chooses how much work the tests do. By default they use few seeds and small sizes, and the slowest
// are skipped, so that go test ./... is quick. SEAWORTHY_SLOW=1 runs every test, as .ci/run does. SEAWORTHY_FULL=1 also
// restores the full sizes, as a release does.
package testsize

import (
	"flag"
	"os"
	"testing"
)

// Full reports whether tests run at full size.
func Full() bool { return os.Getenv("SEAWORTHY_FULL") != "" }

// Pick returns quick by default, and full if tests run at full size.
func Pick[T any](quick, full T) T {
	if Full() {
		return full
	}
	return quick
}

// Slow skips a test that takes seconds even at its smallest size, unless every test is to run or -run has selected it.
func Slow(t testing.TB) {
	t.Helper()
	if !Full() && os.Getenv("SEAWORTHY_SLOW") == "" && flag.Lookup("test.run").Value.String() == "" {
		t.Skip("this test is slow; SEAWORTHY_SLOW=1 runs it")
	}
}

// VerySlow is Slow for a test that -short also skips, such as one that builds variants of the programs. Such a test
// would add much time and no coverage to a run with the race detector.
func VerySlow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("this test is too slow for -short")
	}
	Slow(t)
}
