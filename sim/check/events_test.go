package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Zero stands for "no transfer" in the checker's own state, and must not match a report that names no target.
func TestAbortReportNeedsTarget(t *testing.T) {
	w := settled(t, 3)
	w.c.OnEvent(0, core.Event{Kind: core.EventTransferAborted})
	w.fired(PropertyTrueEvents, 0, "replica 0")
}
