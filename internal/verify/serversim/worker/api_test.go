package worker

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

func TestExportedFunctionsRecordTheirUse(t *testing.T) {
	const use, useError = `simprobe.Use("server.F");`, `defer simprobe.UseError(&simerr);`
	for source, want := range map[string]string{
		`func F() {}`:                    `func F() {` + use + `}`,
		`func F() error {}`:              `func F() (simerr error) {` + use + useError + `}`,
		`func F() (int, error) {}`:       `func F() (_ int, simerr error) {` + use + useError + `}`,
		`func F() (n int, _ error) {}`:   `func F() (n int, simerr error) {` + use + useError + `}`,
		`func F() (err error) {}`:        `func F() (err error) {` + use + `defer simprobe.UseError(&err);}`,
		`func (s *Server) Close() {}`:    `func (s *Server) Close() {simprobe.Use("server.Server.Close");}`,
		`func (l *loop) Apply() error{}`: `func (l *loop) Apply() error{}`,
	} {
		out, _, err := rewrite("server/p.go", []byte("package server\n"+source+"\n"), nil, "taken")
		must(t, err)
		if got := strings.Split(string(out), "\n")[1]; got != want {
			t.Errorf("%s becomes\n%s, want\n%s", source, got, want)
		}
	}
}

// gapsPage lists what hunts do not use, with the reasons.
const gapsPage = "../gaps.md"

var quotedName = regexp.MustCompile("`([^`]+)`")

// listedGaps returns the names in the first column of the page's tables.
func listedGaps(t *testing.T) map[string]bool {
	text, err := os.ReadFile(gapsPage)
	must(t, err)

	listed := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, " | ")
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		if len(cells) != 2 || strings.Trim(cells[1], " |\n") == "" {
			t.Errorf("this row of %s needs names and a reason: %s", gapsPage, line)
		}
		for _, match := range quotedName.FindAllStringSubmatch(cells[0], -1) {
			listed[strings.ReplaceAll(match[1], `\|`, "|")] = true
		}
	}
	return listed
}

// everythingLowered returns the marks of a hunt that has lowered all limits, and has used nothing.
func everythingLowered(t *testing.T) map[string]uint64 {
	marks, err := usageMarks("../../../..")
	must(t, err)

	reached := map[string]uint64{}
	for _, m := range marks {
		if m.Text == "" || slices.ContainsFunc(plan.Limits, func(l plan.Limit) bool { return l.LoweredText() == m.Text }) {
			reached[m.Name]++
		}
	}
	return reached
}

// gapsOf returns the fields, functions, errors, routes, commands and constants that a hunt has not used.
func gapsOf(reached map[string]uint64) []string {
	fields, _ := UnsetFields(reached)
	api, _ := UnusedAPI(reached)
	constants, _ := UnloweredConstants(reached)
	return slices.Concat(fields, api, constants)
}

func TestGapsNameWhatTheSourceHas(t *testing.T) {
	listed, reached := listedGaps(t), everythingLowered(t)
	all := gapsOf(reached)
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !slices.Contains(all, name) {
			t.Errorf("%s no longer exists, or plans lower it; remove it from %s", name, gapsPage)
		}
	}

	for _, name := range []string{"server.Server.Propose", "server/multiraft.Start", "server.ErrBusy", "GET /v1/kv/{key}",
		"redis client|id", "wal.Options.LoadBytes"} {
		if !slices.Contains(all, name) {
			t.Errorf("%s is not found in the source", name)
		}
	}

	constants, _ := UnloweredConstants(reached)
	for _, name := range constants {
		if !listed[name] {
			t.Errorf("no plan lowers %s; add it to plan/limits.go, or give the reason in %s", name, gapsPage)
		}
	}
}

// gapSeedsMax is enough for whatever one seed in twenty uses. The page lists what is rarer.
const gapSeedsMax = 200

// somePauses shows that the step lag has had an effect, which it can have only in a worker.
var somePauses = regexp.MustCompile(`goroutines have paused [1-9]`)

func TestAShortHuntUsesAllButTheListedGaps(t *testing.T) {
	testsize.VerySlow(t)
	r, err := Build(t.Context(), t.TempDir(), nil)
	must(t, err)
	if r.Inexact != nil {
		t.Skip(r.Inexact)
	}

	listed, reached := listedGaps(t), everythingLowered(t)
	var missing []string
	paused := false
	for seed := range uint64(gapSeedsMax) {
		run := r.Run(DrawRarest(seed + 1))
		for _, mark := range run.Reached {
			reached[mark]++
		}
		paused = paused || somePauses.Match(run.Timeline)

		missing = slices.DeleteFunc(gapsOf(reached), func(name string) bool { return listed[name] })
		if !paused {
			missing = append(missing, "the pause of a goroutine")
		}
		if len(missing) == 0 {
			t.Logf("%d seeds have used everything else", seed+1)
			return
		}
	}
	t.Errorf("%d seeds have not used %q; extend a workload, or give the reason in %s", gapSeedsMax, missing, gapsPage)
}
