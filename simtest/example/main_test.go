package example

import (
	"os"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// TestMain keeps this module's own go test quick. You do not need it in your copy of lock_test.go.
func TestMain(m *testing.M) {
	if !testsize.Full() && os.Getenv("SEAWORTHY_SEEDS") == "" {
		os.Setenv("SEAWORTHY_SEEDS", testsize.Reduce("1", "4"))
	}
	m.Run()
}
