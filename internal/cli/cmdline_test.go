package cli

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

func TestProgram(t *testing.T) {
	const (
		simrun    = module + "/cmd/simrun"
		nemesis   = module + "/cmd/nemesis"
		workDir   = "/tmp/go-build123/b001/exe/simrun"
		atVersion = "go run " + simrun + "@v1.2.3"
		app       = "example.com/app"
	)
	cached := "/cache/ab/" + strings.Repeat("ab", 32) + "-d/simrun"
	replaced := workingModule(&debug.BuildInfo{Main: debug.Module{Path: module, Replace: &debug.Module{Path: "../seaworthy"}}})
	t.Chdir(t.TempDir())
	if err := os.Mkdir("bin", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join("bin", "simrun"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		process
		want string
	}{
		"go run":               {process{workDir, simrun, module, "devel", false}, "go run ./cmd/simrun"},
		"go run, cached":       {process{cached, simrun, module, "devel", false}, "go run ./cmd/simrun"},
		"go run at a version":  {process{cached, simrun, module, "v1.2.3", false}, atVersion},
		"a user's test":        {process{"./app.test", app + ".test", app, "v1.2.3", false}, atVersion},
		"replaced module":      {process{"./app.test", app + ".test", app, "devel", false}, "go run " + simrun},
		"from a user's module": {process{workDir, simrun, replaced, "devel", false}, "go run " + simrun},
		"built by bugbank":     {process{"/tmp/x/simrun", simrun, module, "v1.2.3", true}, "go run ./cmd/simrun"},
		"in PATH":              {process{"simrun", simrun, module, "v1.2.3", false}, "simrun"},
		"renamed":              {process{"./my bin/sim", simrun, module, "devel", false}, "'./my bin/sim'"},
		"sibling":              {process{"bin/nemesis", nemesis, module, "v1.2.3", false}, "bin/simrun"},
		"no sibling":           {process{"./nemesis", nemesis, module, "v1.2.3", false}, "simrun"},
	} {
		if got := c.program("simrun"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if got, want := Program("simrun"), "go run ./cmd/simrun"; got != want {
		t.Errorf("under go test: got %q, want %q", got, want)
	}
}
