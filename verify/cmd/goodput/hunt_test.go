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

	"github.com/seaworthy-raft/seaworthy/verify/goodput"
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
	return scriptBuild(t, script)
}

func scriptBuild(t *testing.T, script []byte) build {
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

// slowBuild returns a worker that serves no write in the runs below a number, and every write in the others.
func slowBuild(t *testing.T, runs int) build {
	const all = 1 << 30
	none, _ := json.Marshal(goodput.Outcome{Offered: all})
	every, _ := json.Marshal(goodput.Outcome{Offered: all, Applied: all, Completed: all})
	return scriptBuild(t, fmt.Appendf(nil, "#!/bin/sh\nif [ $3 -lt %d ]; then echo '%s'; else echo '%s'; fi\n", runs, none, every))
}

func TestMeanOfManyRunsDecidesOnARegression(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the workers are shell scripts")
	}
	for badRuns, want := range map[int]int{confirmedRuns/10 - 1: 0, confirmedRuns/10 + 1: 1, confirmedRuns: 1} {
		h := hunt{builds: []build{slowBuild(t, badRuns), slowBuild(t, 0)}}
		if r := h.judge(t.Context(), 11); r.err != nil || len(r.Regressions) != want {
			t.Errorf("with %d bad runs: %v, %v", badRuns, r.Regressions, r.err)
		}
	}
}
