package serviceload

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// A stranger's bad frames test nothing unless it gets past the handshake, in which a service demands a revision.
func TestStrangersOfferTheRevision(t *testing.T) {
	timeline := mustPass(t, planWith(plan.Strangers))
	if strings.Contains(timeline, "needs revision") {
		t.Errorf("a stranger was refused before it could send its frame:\n%s", timeline)
	}
}
