package sim

import (
	"strings"
	"testing"
)

// A budgetCase is the traffic of one link, and the words that describe its excess. Those are empty if it has none.
type budgetCase struct {
	name           string
	sent, received linkTraffic
	want           string
}

func checkBudget(t *testing.T, excess func(sent, received *linkTraffic) string, cases []budgetCase) {
	t.Helper()
	for _, c := range cases {
		got := excess(&c.sent, &c.received)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the excess is %q, want %q", c.name, got, c.want)
		}
	}
}

// This is the example of drill_traffic.go.
func TestSteadyBudget(t *testing.T) {
	budget := steadyBudget{newEntries: 6, heartbeats: 6, earlyAppends: 2}
	checkBudget(t, budget.excess, []budgetCase{
		{name: "at every limit", sent: linkTraffic{entries: 18, appends: 24}, received: linkTraffic{appends: 50}},
		{name: "an entry more", sent: linkTraffic{entries: 19}, want: "19 entries"},
		{name: "an append more", sent: linkTraffic{appends: 25}, want: "25 appends"},
		{name: "a chunk", sent: linkTraffic{chunks: 1}, want: "1 messages of other kinds"},
		{name: "a response more", sent: linkTraffic{appends: 24}, received: linkTraffic{appends: 51}, want: "answered 51 times"},
		{name: "a member's request", received: linkTraffic{others: 1}, want: "answered 1 times"},
	})
}

// This is the example of drill_catch_up.go.
func TestCatchUpBudget(t *testing.T) {
	budget := catchUpBudget{lackedEntries: 20, conflictingTerms: 1, fullPageBytes: 500, heartbeats: 3}
	checkBudget(t, budget.excess, []budgetCase{
		{name: "one rejected probe", sent: linkTraffic{entries: 25, pages: 5, bytes: 2500}, received: linkTraffic{rejections: 1}},
		{name: "the most entries", sent: linkTraffic{entries: 52, pages: 10, bytes: 5200}},
		{name: "an entry more", sent: linkTraffic{entries: 53, pages: 10, bytes: 5300}, want: "53 entries"},
		{name: "the most pages", sent: linkTraffic{entries: 20, pages: 16, bytes: 2000}},
		{name: "a page more", sent: linkTraffic{entries: 20, pages: 17, bytes: 2000}, want: "17 appends"},
		{name: "the most rejections", received: linkTraffic{rejections: 6}},
		{name: "a rejection more", received: linkTraffic{rejections: 7}, want: "7 were rejected"},
		{name: "a chunk", sent: linkTraffic{chunks: 1}, want: "1 chunks"},
	})
}

// This is the example of drill_calm_bounds.go, and a wait that counts as a stall.
func TestWritesToFast(t *testing.T) {
	d := &driller{clusterMonitor: &clusterMonitor{world: &world{scenario: &Scenario{ElectionTicks: 10}}}}
	for _, c := range []struct {
		longestWait uint64
		want        int
	}{{5, 0}, {8, 2}, {40, 7}, {100, 10}, {never, 10}} {
		var h host
		h.writes.busyTicksMax = c.longestWait
		if got := d.writesToFast(&h); got != c.want {
			t.Errorf("a wait of %d ticks gives %d writes, want %d", c.longestWait, got, c.want)
		}
	}
}

// This is the example of drill_calm_bounds.go. A slow voter's unfitness shows in its responses, so it raises only the most writes.
func TestWritesToNormal(t *testing.T) {
	d, leader := recoveredDriller(t, nil)
	for i := range d.hosts {
		d.hosts[i].writes.busyTicksMax = 40
	}
	leader.writes.busyTicksMax = 8

	want := writeBounds{least: 2, most: 10}
	if got := d.writesToNormal(leader); got != want {
		t.Errorf("the bounds are %+v, want %+v", got, want)
	}
}
