package core_test

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/verify/corescript"
)

var update = flag.Bool("update", false, "write what the scripts in testdata put out into them")

// TestScripts runs the scripts of testdata, each with a cluster of its own.
// Their language is described in testdata/README.md.
func TestScripts(t *testing.T) {
	n := 0
	err := filepath.WalkDir("testdata", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(name) != ".txt" {
			return err
		}
		n++
		short := strings.TrimSuffix(filepath.ToSlash(name), ".txt")
		t.Run(strings.TrimPrefix(short, "testdata/"), func(t *testing.T) { runScript(t, name) })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if n == 0 {
		t.Fatal("no scripts")
	}
}

// runScript runs the blocks of a script. It reports the first block whose output differs from the recording, but
// continues, because a safety violation may show only later.
func runScript(t *testing.T, name string) {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	blocks := corescript.Parse(string(text))
	var c corescript.Cluster
	failed := false
	for i := range blocks {
		b := &blocks[i]
		got, err := c.Run(b)
		if err != nil {
			t.Fatalf("%s: %v\nUntil then:\n%s", name, err, strings.Join(got, "\n"))
		}
		if *update {
			b.Output = got
		} else if !failed && !slices.Equal(got, b.Output) {
			failed = true
			t.Errorf("%s:%d: this is not what was recorded (- recorded, + now):\n%s\nIf each line of it is right: go test ./core -run '%s' -update",
				name, b.Line, difference(b.Output, got), t.Name())
		}
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(name, []byte(corescript.Format(blocks)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// difference is the two with what they have in common at both ends shown only
// in part.
func difference(recorded, now []string) string {
	head := 0
	for head < len(recorded) && head < len(now) && recorded[head] == now[head] {
		head++
	}
	tail := 0
	for tail < min(len(recorded), len(now))-head && recorded[len(recorded)-1-tail] == now[len(now)-1-tail] {
		tail++
	}
	var w strings.Builder
	lines := func(mark string, lines []string) {
		for _, line := range lines {
			w.WriteString(mark + line + "\n")
		}
	}
	const around = 3
	lines("  ", recorded[max(0, head-around):head])
	lines("- ", recorded[head:len(recorded)-tail])
	lines("+ ", now[head:len(now)-tail])
	lines("  ", now[len(now)-tail:][:min(around, tail)])
	return w.String()
}
