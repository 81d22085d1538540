package hunt

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each file of a run's directory is refused by its size.
func TestHugeFilesAreRefused(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{reproName, scenarioName, checkpointName} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(`{"name":"`), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(file, 97<<20); err != nil { // the rest is a hole
			t.Fatal(err)
		}
	}

	if _, err := ReadRepro(dir); err == nil || !strings.Contains(err.Error(), "larger than 96 MiB") {
		t.Errorf("ReadRepro: %v", err)
	}
	if _, err := readCheckpoint(filepath.Join(dir, checkpointName)); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("readCheckpoint: %v", err)
	}
	if !hasOwnScenario(dir) {
		t.Error("a scenario that is too large to read would be overwritten")
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

func TestDiffBoundsALine(t *testing.T) {
	long := `"` + strings.Repeat("x", 1<<20) + "\"\n"
	if p, err := Diff(strings.NewReader(long+"1\n"), strings.NewReader(long+"2\n")); err != nil || p == nil || p.Same != 1 {
		t.Errorf("a long line: %v", err)
	}

	damaged := io.MultiReader(strings.NewReader("1\n"), io.LimitReader(zeros{}, 2*traceLineBytesMax))
	if _, err := Diff(damaged, strings.NewReader("1\n2\n")); err != errLongLine {
		t.Errorf("a trace that ends in zeros: %.200v", err)
	}
}
