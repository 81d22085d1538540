package main

import (
	"io"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// simrun cannot shrink a run with a user's state machine, and prints the command that repeats it.
func TestShrinkOfAForeignRun(t *testing.T) {
	const command = "go test -run '^TestSeeds$/^seed=1$' example.com/theirs"
	o := campaign.Options{Dir: t.TempDir(), Command: func(uint64) string { return command }, Workload: func() sim.Workload { panic("theirs") }}
	out := o.RunSeed(1)
	var said strings.Builder
	if code := run([]string{"shrink", out.Folder}, io.Discard, &said); code != campaign.ExitUsage ||
		!strings.Contains(said.String(), "only for runs of the store") || !strings.Contains(said.String(), command) {
		t.Errorf("exit code %d\n%s", code, said.String())
	}
}
