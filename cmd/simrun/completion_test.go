package main

import (
	"strings"
	"testing"
)

func TestShellCompletesFlags(t *testing.T) {
	for typed, want := range map[string]string{"hunt --seeds 5 --fo": "--for", "hunt -": "--seeds"} {
		var out strings.Builder
		code := run(strings.Fields("__complete "+typed), &out, &out)
		if code != 0 || !strings.Contains(out.String(), want+"\t") {
			t.Errorf("%s: exit code %d, want 0 and %s:\n%s", typed, code, want, &out)
		}
	}
}
