package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestVersionOf(t *testing.T) {
	user := debug.Module{Path: "example.com/app", Version: "v9.0.0"}
	for name, c := range map[string]struct {
		info *debug.BuildInfo
		want string
	}{
		"no build info": {nil, "devel"},
		"go run":        {&debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}}, "devel"},
		"go install":    {&debug.BuildInfo{Main: debug.Module{Path: module, Version: "v1.2.3"}}, "v1.2.3"},
		"dependency":    {&debug.BuildInfo{Main: user, Deps: []*debug.Module{{Path: module, Version: "v1.2.3"}}}, "v1.2.3"},
		"replaced": {&debug.BuildInfo{Main: user, Deps: []*debug.Module{
			{Path: module, Version: "v1.2.3", Replace: &debug.Module{Path: "../seaworthy"}}}}, "devel"},
	} {
		if got := versionOf(c.info); got != c.want {
			t.Errorf("%s: version %q, want %q", name, got, c.want)
		}
	}
}
