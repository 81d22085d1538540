package serviceload

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

func init() {
	testsize.CollectLessOften()
	testsize.UseOneThreadIfQuick()
}

// A service does not start in the host's time zone, unless that is UTC, as it is in the engine.
func init() { time.Local = time.FixedZone("UTC", 0) }
