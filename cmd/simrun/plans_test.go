package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	progtest "github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

func TestEveryKindOfFailureIsRecognized(t *testing.T) {
	targets := map[string]string{filepath.Dir(write(t, filepath.Join(t.TempDir(), "story.txt"), "")): "nemesis"}
	for kind, p := range map[string]engine.Plan{
		"simrun server":  plan.Draw(1),
		"simrun program": progtest.Test{Package: "example.com/store", Name: "TestStore"}.Draw(1),
	} {
		dir, err := (&runner.Run{Plan: p}).Save(filepath.Join(t.TempDir(), "failure"))
		if err != nil {
			t.Fatal(err)
		}
		targets[dir] = kind
		targets[filepath.Join(dir, "plan.json")] = kind
	}

	for target, kind := range targets {
		for _, command := range []string{"replay", "shrink", "report"} {
			var out bytes.Buffer // the flag is refused before the simulation is built
			if code := run([]string{command, target, "--focus", "P"}, &out, &out); code != 2 || !strings.Contains(out.String(), kind) {
				t.Errorf("simrun %s %s: exit code %d, want it to name %s:\n%s", command, target, code, kind, &out)
			}
		}
	}
}

func TestReportOfAPlanEscapesLogs(t *testing.T) {
	const text = "<script>alert(1)</script>"
	r := runner.Run{Plan: plan.Draw(1), Timeline: []byte(text), Result: engine.Result{Property: engine.NoCrash, Detail: text}}
	var page bytes.Buffer
	err := r.WriteReport(&page, text)
	if err != nil || strings.Count(page.String(), "&lt;script&gt;") != 3 || !reportFooter.Match(page.Bytes()) {
		t.Errorf("%v\n%s", err, &page)
	}
}
