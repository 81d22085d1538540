package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/goodput"
)

// flawedBuild returns a worker that serves every write, and whose operation fails at the seeds from first to last.
func flawedBuild(t *testing.T, first, last int) build {
	const all = 1 << 30
	outcome := func(failed bool) []byte {
		text, _ := json.Marshal(goodput.Outcome{Offered: all, Applied: all, Completed: all, OperationFailed: failed})
		return text
	}
	script := fmt.Appendf(nil, "#!/bin/sh\nif [ $1 -ge %d ] && [ $1 -le %d ]; then echo '%s'; else echo '%s'; fi\n",
		first, last, outcome(true), outcome(false))

	b := build{name: "script", program: filepath.Join(t.TempDir(), "worker")}
	if err := os.WriteFile(b.program, script, 0o700); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestFlawedPointsAreComparedWithThePreviousRelease(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the workers are shell scripts")
	}
	flawless := flawedBuild(t, 0, 0)
	for name, c := range map[string]struct {
		builds []build
		want   error
	}{
		"five more than none":         {[]build{flawedBuild(t, 11, 15), flawless}, nil},
		"six more than none":          {[]build{flawedBuild(t, 11, 16), flawless}, errFailed},
		"five more, at other points":  {[]build{flawedBuild(t, 11, 17), flawedBuild(t, 19, 20)}, nil},
		"six more":                    {[]build{flawedBuild(t, 11, 18), flawedBuild(t, 19, 20)}, errFailed},
		"old flaws outside the seeds": {[]build{flawedBuild(t, 11, 16), flawedBuild(t, 1, 10)}, errFailed},
		"a worse release before":      {[]build{flawedBuild(t, 11, 16), flawedBuild(t, 11, 20), flawless}, errFailed},
		"no old build":                {[]build{flawedBuild(t, 11, 20)}, nil},
	} {
		h := hunt{base: 11, seeds: 10, jobs: 1, builds: c.builds, out: io.Discard}
		if err := h.run(t.Context()); !errors.Is(err, c.want) {
			t.Errorf("%s: the hunt returns %v, want %v", name, err, c.want)
		}
	}
}
