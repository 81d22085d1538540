package compat

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A service that was founded in Berlin answers as its release does, after a replay of its whole log, a start from a
// snapshot, and a restore. It does so again when it restarts from a snapshot of the current code.
func TestTimesInAService(t *testing.T) {
	testsize.Slow(t)
	agenda := build(t, "verify/compat/testdata/agenda")
	forEachRelease(t, "times", func(t *testing.T, f fixture) {
		zones := []string{"Europe/Berlin"}
		if strings.Contains(t.Name(), "/v0.9.0/") { // Its clusters have fixed offsets, which hold in every zone.
			zones = append(zones, "UTC")
		}
		for _, zone := range zones {
			for _, name := range []string{"logged", "snapshotted", "backup"} {
				t.Run(zone+"/"+name, func(t *testing.T) {
					t.Setenv("ZONE", zone)
					checkAgenda(t, f, agenda, name)
				})
			}
		}
	})
}

// checkAgenda repeats the recorded calls, and takes a snapshot and restarts halfway through them.
func checkAgenda(t *testing.T, f fixture, agenda, name string) {
	dir, backup := f.extract(t, name), ""
	var flags []string
	if name == "backup" {
		backup = dir
		dir = filepath.Join(t.TempDir(), "data")
		flags = []string{"--cluster", "restored"}
	}
	start := func(backup string) *process {
		p := startAlone(t, agenda, dir, backup, flags...)
		if _, err := p.client(t).Call(p.running, http.MethodGet, "/readyz", nil); err != nil {
			t.Fatal(err)
		}
		return p
	}

	p := start(backup)
	calls := strings.Split(strings.TrimSpace(string(f.read(t, "answers.txt"))), "\n")
	for i, line := range calls {
		if i == len(calls)/2 {
			if status, answer := p.post(t, "/v1/snapshot", ""); status != http.StatusOK {
				t.Fatalf("snapshot: status %d: %s", status, answer)
			}
			p.kill()
			p = start("")
		}

		words := strings.SplitN(line, " ", 3)
		operation, argument, want := words[0], words[1], words[2]
		if _, got := p.post(t, "/v1/call/"+operation, argument); strings.TrimSpace(string(got)) != want {
			t.Errorf("call %d, %s %s:\ngot  %swant %s", i+1, operation, argument, got, want)
		}
	}
}
