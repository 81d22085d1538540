package lint

import (
	"log"
	"os"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// TestMain runs the tests in the module's root, so that they read and report paths relative to it.
func TestMain(m *testing.M) {
	testsize.CollectLessOften()
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

// trackReads tells go test which directory the tests are in. It does not see the change in TestMain, and would otherwise look
// for changes at the wrong paths, and repeat a cached pass. Every function that reads the project's files calls it first.
func trackReads(t *testing.T) {
	t.Helper()
	// t.Chdir would keep a file open for each call until the test ends.
	if err := os.Chdir("."); err != nil {
		t.Fatal(err)
	}
}
