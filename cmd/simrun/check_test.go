package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/linearizability/recorded"
)

// drawnLines passes on what a status line prints.
type drawnLines chan string

func (d drawnLines) Write(b []byte) (int, error) {
	d <- string(b)
	return len(b), nil
}

func TestCheckShowsProgress(t *testing.T) { synctest.Test(t, checkShowsProgress) }

func checkShowsProgress(t *testing.T) {
	const history = `{"call":1,"return":2,"op":"write","key":"x","value":1}
		{"call":3,"return":4,"op":"read","key":"x","value":1}`
	progress := &checkProgress{name: "h.jsonl", in: strings.NewReader(history)}
	drawn := make(drawnLines)
	stop := progress.show(&statusLine{w: drawn, on: true})
	expect := func(want string) {
		<-drawn // This line may have been formatted before the last change.
		if got := <-drawn; !strings.Contains(got, want) {
			t.Errorf("the line is %q, want %q", got, want)
		}
	}

	parts, err := recorded.Read(progress)
	if err != nil {
		t.Fatal(err)
	}
	expect("h.jsonl: reading, 0 MB so far")
	progress.reach(recorded.Place{Part: &parts[0], Op: 1})
	expect("h.jsonl: key x: checking line 2, 50%")

	go func() {
		stop()
		close(drawn)
	}()
	last := ""
	for line := range drawn {
		last = line
	}
	if last != "\r\x1b[K" {
		t.Errorf("the line is not cleared: the last output is %q", last)
	}
}

func TestFileNamesCannotControlTheTerminal(t *testing.T) {
	file := filepath.Join(t.TempDir(), "run\x1b[8m")
	const history = `{"call":1,"return":2,"op":"write","key":"x","value":1}`
	if err := os.WriteFile(file, []byte(history), 0o600); err != nil {
		t.Skip(err) // Windows has no such names
	}

	for _, name := range []string{file, file + ".absent"} {
		var out strings.Builder
		run([]string{"check", name}, &out, &out)
		if !strings.Contains(out.String(), "[8m") || strings.Contains(out.String(), "\x1b") {
			t.Errorf("the output is %q", &out)
		}
	}
}
