package worker

import (
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

func TestUnusedPartsAreReported(t *testing.T) {
	testsize.Slow(t)
	marks, err := usageMarks("../../../..")
	must(t, err)
	timeline := plan.UsedText("kv.Command.TTL") + plan.Limits[0].LoweredText()
	reached := map[string]uint64{}
	for _, m := range marks {
		if strings.Contains(timeline, m.Text) {
			reached[m.Name]++
		}
	}

	unset, fields := UnsetFields(reached)
	if len(unset) != fields-1 || slices.Contains(unset, "kv.Command.TTL") || !slices.Contains(unset, "kv.TxnWrite.TTL") {
		t.Errorf("of %d fields, these are unset: %v", fields, unset)
	}

	api, _ := UnusedAPI(reached)
	for _, name := range []string{"server.Server.Propose", "server/multiraft.Start", "server.ErrBusy", "GET /v1/kv/{key}",
		"redis client|id"} {
		if !slices.Contains(api, name) {
			t.Errorf("%s is not reported", name)
		}
	}

	// No plan can lower the last one, which is a part of the API.
	unlowered, constants := UnloweredConstants(reached)
	if len(unlowered) != constants-1 || slices.Contains(unlowered, plan.Limits[0].Name) ||
		!slices.Contains(unlowered, plan.Limits[1].Name) || !slices.Contains(unlowered, "kv.CommandBytesMax") {
		t.Errorf("of %d constants, these are not lowered: %v", constants, unlowered)
	}
}
