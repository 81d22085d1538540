package worker

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

func TestMarksMatchWhatTheServerLogs(t *testing.T) {
	logged := regexp.MustCompile(`[lL]ogger(?:\(\))?\.(?:Warn|Error)(?:\(|Context\([^,]*,\s*)"([^"]*)"`)
	source := "input/output error" // the text of EIO
	for _, dir := range []string{"../../../server", "../../../replica", "../../../wal"} {
		must(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if name == filepath.Join(dir, "named") { // it has a simulation of its own
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := os.ReadFile(name)
			source += string(text)
			for _, message := range logged.FindAllStringSubmatch(string(text), -1) {
				if !slices.ContainsFunc(Marks, func(m runner.Mark) bool { return strings.Contains(message[1], m.Text) }) {
					t.Errorf("%s logs %q; add a mark for it to marks.go", name, message[1])
				}
			}
			return err
		}))
	}
	for _, m := range Marks {
		if !strings.Contains(source, m.Text) {
			t.Errorf("nothing logs %q, the text of the mark %s", m.Text, m.Name)
		}
	}
}
