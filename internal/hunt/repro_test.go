package hunt

import (
	"runtime/debug"
	"testing"
)

func TestBuiltCommit(t *testing.T) {
	released := debug.Module{Path: modulePath, Version: "v1.2.3", Sum: "h1:x"}
	revision := debug.BuildSetting{Key: "vcs.revision", Value: "abc"}
	modified := debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"go build":   {debug.BuildInfo{Settings: []debug.BuildSetting{revision}}, "abc"},
		"dirty":      {debug.BuildInfo{Settings: []debug.BuildSetting{revision, modified}}, "abc+dirty"},
		"go install": {debug.BuildInfo{Main: released}, "v1.2.3"},
		"go run":     {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "(devel)"}}, unknownCommit},
		"dependency": {debug.BuildInfo{Deps: []*debug.Module{&released}}, unknownCommit},
	} {
		if got := builtCommit(&c.info); got != c.want {
			t.Errorf("%s: commit %q, want %q", name, got, c.want)
		}
	}
}
