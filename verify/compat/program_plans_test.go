package compat

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
)

// A plan of package progsim keeps every setting and step.
func TestProgramPlans(t *testing.T) {
	forEachRelease(t, "programs", func(t *testing.T, f fixture) {
		dirs, err := fs.Glob(f, "*-seed-*")
		if err != nil || len(dirs) == 0 {
			t.Fatalf("no plans (%v)", err)
		}
		for _, dir := range dirs {
			loaded, err := program.Load(f.extract(t, dir))
			if err != nil {
				t.Fatal(err)
			}
			got, err := json.MarshalIndent(loaded, "", "  ")
			if want := bytes.TrimSpace(f.read(t, dir+"/plan.json")); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: %v\ngot  %s\nwant %s", dir, err, got, want)
			}
		}
	})
}
