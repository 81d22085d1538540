package simtest

import (
	"flag"
	"os"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// TestMain lowers the default sizes, unless tests run at full size. SEAWORTHY_SEEDS and -rapid.checks override that.
func TestMain(m *testing.M) {
	if !testsize.Full() {
		if os.Getenv("SEAWORTHY_SEEDS") == "" {
			os.Setenv("SEAWORTHY_SEEDS", "3")
		}
		if err := flag.Set("rapid.checks", "15"); err != nil {
			panic(err)
		}
	}

	// No result may depend on the machine's speed. This lifts the limits on calls and on shrinking, in subprocesses too.
	if os.Getenv(envCallTimeout) == "" {
		os.Setenv(envCallTimeout, "10m")
	}
	m.Run()
}
