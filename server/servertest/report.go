package servertest

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
)

// timelineLines is how much of the timeline a failure shows, unless its seed was selected.
const timelineLines = 40

// timelineText returns the part of the timeline that explains a violation, with its title. A wrong reply is noticed only
// at the end of the run, when its cause is long past.
func timelineText(timeline string, r *engine.Result, whole bool) string {
	if whole {
		return "the timeline:\n" + timeline
	}

	title, lines := "the timeline ends with:\n", slices.Collect(strings.Lines(timeline))
	if r.Onset != 0 {
		title = "the timeline before the marked reply:\n"
		lines = lines[:engine.LinesUntil(lines, r.Onset)]
	}
	return title + strings.Join(lines[max(0, len(lines)-timelineLines):], "")
}

// inexactRepeats is how often the command for an inexact run tries its plan. One try may well miss the failure.
const inexactRepeats = 100

// repeatText returns the command that repeats a seed, after a line that introduces it. exact says whether the run was, and
// rebuilds whether go test suffices for that.
func repeatText(pattern string, seed uint64, exact, rebuilds bool) string {
	title, command := "to repeat it, with the whole timeline:", "go test -count=1"
	switch {
	case !exact:
		title = fmt.Sprintf("the order of goroutines differs between runs, unless you set Exact. To run this plan until it fails "+
			"again, at most %d times:", inexactRepeats)
		command = fmt.Sprintf("go test -count=%d -failfast", inexactRepeats)
	case !rebuilds:
		command = cli.Program("simrun") + " server test -count=1"
	}
	return fmt.Sprintf("%s\n%s %s -run %s%s", title, testseeds.Select(seed), command, cli.Quote(pattern), buildArguments())
}

// buildArguments returns the build tags and the package of the running test, each after a space. Without them, go test
// could find no such test, and pass.
func buildArguments() (text string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key != "-tags" {
			continue
		}
		tags := slices.DeleteFunc(strings.Split(s.Value, ","), func(tag string) bool { return tag == toolchain.Tag })
		if len(tags) > 0 {
			text = " -tags " + cli.Quote(strings.Join(tags, ","))
		}
	}

	// A test that was built from a list of files has no import path.
	if path := strings.TrimSuffix(info.Path, ".test"); path != "command-line-arguments" {
		text += " " + cli.Quote(path)
	}
	return text
}
