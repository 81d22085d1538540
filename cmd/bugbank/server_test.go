package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/verify/patchset"
)

func TestSampleIsStable(t *testing.T) {
	// The SHA-256 hashes of these IDs begin with 55, df, 6b, 3f and a9.
	for _, ids := range []string{"A B C D", "E D C B A"} {
		if got := sampleIDs(strings.Fields(ids), 2); !slices.Equal(got, []string{"A", "D"}) {
			t.Errorf("the sample of %s is %v", ids, got)
		}
	}
	if got := sampleIDs([]string{"A"}, 2); len(got) != 1 {
		t.Errorf("the sample of one ID is %v", got)
	}
}

func TestExplainMiss(t *testing.T) {
	for want, result := range map[string]patchset.Result{
		"situation (the changed code never ran in 9 seeds)": {Seeds: 9},
		"situation (the changed code ran in 3 of 9 seeds":   {Seeds: 9, Reached: 3},
		"only that the hash changed in 2 of 9 seeds":        {Seeds: 9, Reached: 3, Differed: 2},
		"unknown (every seed fails":                         {Seeds: 1, FailsClean: []uint64{1}},
		"unknown (runs do not repeat":                       {Seeds: 9, Inexact: true},
	} {
		if got := newServerLine("A", result).String(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMeasureWithoutManifest(t *testing.T) {
	t.Chdir(t.TempDir())
	const diff = "--- a/a.go\n+++ b/a.go\n@@ -1,2 +1,2 @@\n package a\n-const n = 0\n+const n = %d\n"
	for name, text := range map[string]string{
		"go.mod":    "module a\n",
		"a.go":      "package a\nconst n = 0\n",
		"one.patch": fmt.Sprintf(diff, 1),
		"two.patch": fmt.Sprintf(diff, 2),
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	// Seed 1 always fails, and the others only with the second patch.
	program := func(_ context.Context, seed uint64, env ...string) (patchset.Run, error) {
		run := patchset.Run{Exact: true, CPU: time.Second}
		if seed == 1 || slices.Contains(env, "SEAWORTHY_PATCH=1") {
			run.Property = "Durability"
		}
		return run, nil
	}
	builder := func(context.Context, string, map[string]string) (patchset.Program, error) { return program, nil }

	ids, err := selectPatches(".", nil)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o := serverOptions{dir: ".", base: 1, cpu: 2 * time.Second, jobs: 2}
	err = o.measure(t.Context(), ids, builder, &out)
	if err == nil || !strings.HasPrefix(err.Error(), "1 of 2 bugs were not found\nthe seeds [1] fail without") {
		t.Errorf("got the error %v", err)
	}

	const own = "; built separately, because it changes more than the bodies of functions\n"
	const want = "one  not found in 3 CPU s; lacking: situation (none of 2 seeds behaved differently)" + own +
		"two  found in 2.0 CPU s by seed 2: Durability" + own
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
