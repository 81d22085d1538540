package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

const releasedTests = `package sum

import (
	"os"
	"testing"

	"` + libraryPath + `/internal/system"
	"` + libraryPath + `/internal/want"
)

func peek() int { return private }

func leaveFile(t *testing.T) { want.Equal(t, os.Mkdir(os.TempDir()+"/left", 0o700), nil) }

func TestSame(t *testing.T)     { want.Equal(t, A, 1) }
func TestChanged(t *testing.T)  { leaveFile(t); want.Equal(t, B, 2) }
func TestIntended(t *testing.T) { want.Equal(t, C, 3) }
func TestMount(t *testing.T)    { system.Mounted = true; want.Equal(t, SeesMount(), true) }
func TestPrivate(t *testing.T)  { want.Equal(t, peek(), 4) }
func TestSource(t *testing.T)   { _, err := os.Stat("sum.go"); want.Equal(t, err, nil) }
`

func TestChangedBehaviourIsFound(t *testing.T) {
	testsize.VerySlow(t)
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		_ = os.MkdirAll(filepath.Dir(name), 0o700) // the write fails too
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	git := func(args ...string) string {
		out, err := exec.Command("git", append([]string{"-C", root}, args...)...).Output()
		if err != nil {
			t.Fatal(args, err)
		}
		return strings.TrimSpace(string(out))
	}

	write("go.mod", "module "+libraryPath+"\ngo 1.26\n")
	write("sum/sum.go", "package sum\nvar A, B, C, private = 1, 2, 3, 4")
	write("sum/disk.go", `package sum; import "`+libraryPath+`/internal/system"
		func SeesMount() bool { return system.Mounted }`)
	write("internal/system/system.go", "package system\nvar Mounted bool")
	write("sum/sum_test.go", releasedTests)
	write("gone/gone.go", "package gone\nfunc F() {}")
	write("gone/gone_test.go", "package gone\nfunc ExampleF() { F() }")
	write("internal/want/want.go", `package want; import "testing"
		func Equal(t *testing.T, a, b any) { if a != b { t.Error("got", a) } }`)
	git("init")
	git("add", ".")

	// The first release is not in the repository, so a run fails unless it takes only the latest.
	write("docs/reference/releases.md", "| v0.0.1 | `0000000` |\n| v0.1.0 | `"+git("write-tree")+"` |")
	write("sum/sum.go", "package sum\nvar A, B, C = 1, 20, 30")
	write("gone/gone.go", "package gone")
	write("internal/want/want.go", "package want")
	write(differencesFile, `[
		{"package": "sum", "test": "TestIntended", "output": "got 30", "reason": "3 was wrong"},
		{"package": "sum", "test": "TestChanged", "output": "got 7", "reason": "another failure"},
		{"package": "sum", "test": "TestSame", "output": "got", "reason": "outdated"}]`)

	var out strings.Builder
	if err := run(t.Context(), &out, root, nil); err == nil || !strings.HasPrefix(err.Error(), "3 failed") {
		t.Errorf("the result is %v", err)
	}
	for _, want := range []string{
		"undefined: F",
		"FAIL v0.1.0 sum: TestChanged",
		"FAIL v0.1.0 sum: TestSame is listed",
		"TestIntended differs as intended: 3 was wrong",
		"TestSource does not count",
		"2 passed, 0 skipped, 1 not public",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
