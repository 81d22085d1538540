package report

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

func TestNotes(t *testing.T) {
	var n notes
	const leader, candidate = 3, 2
	for _, e := range []sim.TraceEvent{
		{At: 10, Replica: 1, Kind: sim.TraceRole, Words: [4]uint64{candidate, 4}},
		{At: 20, Replica: 1, Kind: sim.TraceRole, Words: [4]uint64{leader, 4}},
		{At: 30, Replica: -1, Kind: sim.TraceFault, Words: [4]uint64{uint64(scenario.FaultSplit), 1, 0, 50}, Lasts: true, Detail: "r1 | r2+r3"},
		{At: 35, Replica: -1, Kind: sim.TraceFault, Words: [4]uint64{uint64(scenario.FaultSwizzle), 2, 0, 0}, Lasts: true},
		{At: 40, Replica: 1, Kind: sim.TraceDown, Words: [4]uint64{1}},
		{At: 45, Replica: -1, Kind: sim.TraceFaultEnd, Words: [4]uint64{uint64(scenario.FaultSplit), 1}},
		{At: 50, Replica: 1, Kind: sim.TraceStart, Words: [4]uint64{2, 9, 4}},
		{At: 60, Replica: 2, Kind: sim.TracePause, Words: [4]uint64{1}},
		{At: 65, Replica: 0, Kind: sim.TraceFault, Words: [4]uint64{uint64(scenario.FaultClockJump), 0, 9, 0}, Detail: "r1, ahead by 9.000 s"},
	} {
		n.add(&e)
	}
	got := n.until(100)
	want := []span{
		{spanCandidate, 1, 10, 20, 4, "candidate, term 4"},
		{spanLeader, 1, 20, 40, 4, "leader of term 4"},
		{spanFault, -1, 30, 45, 0, "split: r1 | r2+r3"},
		{spanDown, 1, 40, 50, 0, "down"},
		{spanFault, -1, 65, 65, 0, "clock-jump: r1, ahead by 9.000 s"},
		{spanFault, -1, 35, 100, 0, "swizzle"},
		{spanFollower, 1, 50, 100, 4, "follower, term 4"},
		{spanPaused, 2, 60, 100, 0, "paused"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// TestAxis: whatever the length of a run, there are a few marks, at round times.
func TestAxis(t *testing.T) {
	for end, want := range map[uint64][]string{
		0:               nil,
		90_000_000:      {"0 s", "0.02 s", "0.04 s", "0.06 s", "0.08 s"},
		10_808_453_000:  {"0 s", "2 s", "4 s", "6 s", "8 s"},
		300_000_000_000: {"0 s", "50 s", "100 s", "150 s", "200 s", "250 s"},
	} {
		var got []string
		for _, m := range secondMarks(end) {
			got = append(got, m.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d: %q, want %q", end, got, want)
		}
	}
}

// TestCurve: a curve keeps its end, and has few points however often the index moves.
func TestCurve(t *testing.T) {
	if got := curve([]commit{{0, 0}, {500, 5}, {600, 10}}, 10, 1000); got != "500,100 500,50 600,50 600,0 1000,0" {
		t.Errorf("%q", got)
	}
	var many []commit
	for i := range uint64(50_000) {
		many = append(many, commit{i, i})
	}
	if got := curve(many, 50_000, 50_000); len(got) > 20_000 {
		t.Errorf("%d bytes", len(got))
	}
}
