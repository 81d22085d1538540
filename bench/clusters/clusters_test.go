package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTheSummaryComparesWithTheBestPeerOfEachColumn(t *testing.T) {
	s := setup{Shape: smallCommands, Loads: []load{{Clients: 1}}}
	title := s.title(s.Loads[0])
	r := run{contestants: contestants, setups: []setup{s}, results: map[cell][]figures{
		{title, seaworthy.name}:     {{PerSecond: 900, P50: 2, P99: 90}, {PerSecond: 100, P50: 1, P99: 20}, {PerSecond: 300, P50: 9, P99: 10}},
		{title, bare.name}:          {{PerSecond: 400, P50: 1, P99: 1}},
		{title, hashicorp.name}:     {{PerSecond: 100, P50: 8, P99: 10}},
		{title, dragonboatTan.name}: {{PerSecond: 150, P50: 4, P99: 40}},
	}}
	path := filepath.Join(t.TempDir(), "page.md")
	head := r.summary()[:1].markdown(1)
	if err := os.WriteFile(path, []byte("before\n\n"+head+"| old |\n\nafter\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := replaceTable(path, r.summary()); err != nil {
		t.Fatal(err)
	}
	want := "before\n\n" + head + "| writes, one process, 1 client | 2.00 | 0.75 | 0.50 | 2.00 |\n\nafter\n"
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("the page is\n%s\nwant\n%s", got, want)
	}
}

func TestAStallAtTheEndCountsAsLatency(t *testing.T) {
	w, seen := newWindow(time.Second, 2*time.Second), tally{}
	seen.add(w, 1500*time.Millisecond, 5*time.Second, nil)
	if seen.answered != 0 || len(seen.took) != 1 {
		t.Errorf("%d answers and the latencies %v", seen.answered, seen.took)
	}
}

func TestThePictureSpansItsPoints(t *testing.T) {
	s := setup{Shape: smallCommands, Loads: []load{{Clients: 1}, {Clients: 256}, {Clients: 256, Async: true}}}
	r := run{contestants: contestants, setups: []setup{s}, results: map[cell][]figures{
		{s.title(s.Loads[0]), seaworthy.name}: {{PerSecond: 1000, P99: time.Millisecond}},
		{s.title(s.Loads[1]), seaworthy.name}: {{PerSecond: 5, P99: time.Minute}},
		{s.title(s.Loads[2]), seaworthy.name}: {{PerSecond: 30_000, P99: 30 * time.Millisecond}},
	}}

	// The axes run from 300 to 30,000 per second, and from 0.3 to 30 ms. The blocking clients are left out.
	svg, _ := r.picture()
	if want := `<polyline points="240,282 720,60"/>`; !strings.Contains(svg, want) {
		t.Errorf("the picture lacks %s:\n%s", want, svg)
	}
}
