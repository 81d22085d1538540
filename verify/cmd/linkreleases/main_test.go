package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestACopyImportsItsOwnPackages(t *testing.T) {
	source := "package main\n\nimport (\n\t\"fmt\"\n\n\traft \"" + module + "/core\"\n\t\"" + module + "/kv\"\n)\n\n" +
		"const own = \"" + module + "/cmd/kvd\"\n"
	release := fstest.MapFS{
		"go.mod":              {},
		"cmd/kvd/main.go":     {Data: []byte(source)},
		"cmd/kvd/kvd_test.go": {},
		"kv/page.html":        {},
		"kv/testdata/old.go":  {},
		"adapter/go.mod":      {},
		"adapter/adapter.go":  {},
	}
	c := copier{to: t.TempDir(), module: "example.com/old"}
	if err := c.copy(release, "."); err != nil {
		t.Fatal(err)
	}

	var copied []string
	err := fs.WalkDir(os.DirFS(c.to), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			copied = append(copied, name)
		}
		return err
	})
	if want := []string{"cmd/kvd/main.go", "kv/page.html"}; err != nil || !slices.Equal(copied, want) {
		t.Errorf("the copy has %v, %v; want %v", copied, err, want)
	}

	got, err := os.ReadFile(filepath.Join(c.to, "cmd", "kvd", "main.go"))
	want := "package kvd\n\nimport (\n\t\"fmt\"\n\n\traft \"example.com/old/core\"\n\t\"example.com/old/kv\"\n)\n\n" +
		"const own = \"" + module + "/cmd/kvd\"\n"
	if err != nil || string(got) != want {
		t.Errorf("kvd has become\n%s%v\nwant\n%s", got, err, want)
	}
}

// Without the source of the latest release, the simulation is skipped, and no outdated tests remain. A commit that the
// user has named must exist.
func TestWithoutHistory(t *testing.T) {
	root := t.TempDir()
	const page = "| v0.1.0 | `0000000` | |\n| v0.98.0 | its tag | |\n| v0.99.0 | not yet released | |\n"
	for name, content := range map[string]string{"docs/reference/releases.md": page, outDir + "/mixed_test.go": ""} {
		if err := writeFile(filepath.Join(root, name), []byte(content)); err != nil {
			t.Fatal(err)
		}
	}

	var out strings.Builder
	err := run(t.Context(), &out, root, "", "")
	if err != nil || !strings.Contains(out.String(), "SKIPPED, because it needs the source of v0.98.0") {
		t.Errorf("got %v, and the output %q", err, &out)
	}
	if _, err := os.Stat(filepath.Join(root, outDir)); !os.IsNotExist(err) {
		t.Errorf("the earlier tests remain: %v", err)
	}
	if err := run(t.Context(), &out, root, "0000000", ""); err == nil {
		t.Error("an unknown commit was accepted")
	}
}
