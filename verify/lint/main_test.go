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
