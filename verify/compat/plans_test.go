package compat

import (
	"encoding/json"
	"io/fs"
	"testing"

	"github.com/seaworthy-raft/seaworthy/verify/server/worker"
)

// releasedPlan has the fields of plan.json in format 1, apart from the format itself and the variants, which become forms.
type releasedPlan struct {
	Seed          uint64 `json:"seed"`
	Replicas      int    `json:"replicas"`
	Duration      int64  `json:"duration"`
	Pause         int64  `json:"pause"`
	Latency       int64  `json:"latency"`
	SyncTime      int64  `json:"sync_time"`
	SnapshotBytes uint64 `json:"snapshot_bytes"`
	Tight         bool   `json:"tight"`
	Large         bool   `json:"large"`
	Steps         []struct {
		At     int64  `json:"at"`
		Kind   string `json:"kind"`
		Target int    `json:"target"`
		For    int64  `json:"for"`
	} `json:"steps"`
	Property string `json:"property"`
	Hash     string `json:"hash"`
}

// A plan keeps its settings and steps. Its run does not repeat, because any change to the code reorders goroutines.
func TestServerPlans(t *testing.T) {
	encode := func(t *testing.T, plan any) []byte {
		text, err := json.Marshal(plan)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	forEachRelease(t, "plans", func(t *testing.T, f fixture) {
		dirs, err := fs.Glob(f, "server-seed-*")
		if err != nil || len(dirs) == 0 {
			t.Fatalf("no plans (%v)", err)
		}
		for _, dir := range dirs {
			loaded, err := worker.Load(f.extract(t, dir))
			if err != nil {
				t.Fatal(err)
			}
			got := encode(t, decodeAll[releasedPlan](t, encode(t, loaded))[0])
			if want := encode(t, decode[releasedPlan](t, f, dir+"/plan.json")[0]); string(got) != string(want) {
				t.Errorf("%s:\ngot  %s\nwant %s", dir, got, want)
			}
		}
	})
}
