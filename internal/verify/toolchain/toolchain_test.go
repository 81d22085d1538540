package toolchain

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func goroot(t *testing.T) string {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil || runtime.GOOS == "windows" {
		t.Skipf("it needs the go command, on Unix: %v", err)
	}
	return strings.TrimSpace(string(out))
}

func TestUnknownReleasesAreRefused(t *testing.T) {
	src := filepath.Join(goroot(t), "src")
	release, _, _ := strings.Cut(runtime.Version(), " ")
	if _, err := patch(release, src); err != nil {
		t.Fatal(err)
	}
	if _, err := patch("go1.260", src); !errors.Is(err, ErrUnsupported) {
		t.Errorf("another release: %v", err)
	}
	changed := t.TempDir()
	name := filepath.Join(changed, filepath.FromSlash(edits[0].file))
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte("package runtime\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := patch(release, changed); !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), edits[0].text) {
		t.Errorf("changed sources: %v", err)
	}
}

func TestBuildTagsAreKept(t *testing.T) {
	for args, want := range map[string]string{
		"-v .":                "-tags flags," + Tag + " -v .",
		"-tags a,b .":         "-tags a,b," + Tag + " .",
		"--tags=a -tags=b .":  "-tags b," + Tag + " .",
		". -args -tags=other": "-tags flags," + Tag + " . -args -tags=other",
	} {
		cmd := (&Toolchain{program: "go", tags: "flags"}).Command(t.Context(), "test", strings.Fields(args)...)
		if got := strings.Join(cmd.Args[2:], " "); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

// A toolchain that the go command has downloaded lives in the module cache, where it refuses overlays.
func TestToolchainInTheModuleCache(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it redirects the cache directory as on Linux")
	}
	root := goroot(t)
	t.Setenv("GOMODCACHE", filepath.Dir(root))
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOFLAGS", "")
	tools, err := Prepare(t.Context(), t.TempDir(), t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	} else if tools.Inexact != nil {
		t.Fatal(tools.Inexact)
	}
	out, err := tools.Command(t.Context(), "list", "-f", "{{.GoFiles}}", "runtime").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "simulation.go") {
		t.Errorf("%v: %s", err, out)
	}
}
