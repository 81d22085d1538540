package server

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

// touchy panics on one command.
type touchy struct{ adder }

func (m *touchy) Apply(index, time uint64, command, reply []byte) []byte {
	if string(command) == "poison" {
		panic("cannot digest this")
	}
	return m.adder.Apply(index, time, command, reply)
}

func TestPanicNamesTheEntry(t *testing.T) {
	const child = "SEAWORTHY_TEST_PANIC"
	if os.Getenv(child) != "" {
		inLab(t, func(l *lab) {
			l.dir = os.Getenv(child) // the parent removes it
			s := l.start(1, foundedBy(1), func(c *Config) { c.Machine = &touchy{} })
			l.write(s, 1)
			for _, command := range []string{"a", "poison", "b"} {
				l.must(s.ProposeAsync([]byte(command), func(Result, error) {}))
			}
			time.Sleep(time.Minute)
		})
		return
	}
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPanicNamesTheEntry$")
	cmd.Env = append(os.Environ(), child+"="+t.TempDir(), "TMPDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if err == nil {
		t.Fatal("the process has survived")
	}
	for _, want := range []string{"panicked in entry 4 (term 1, 6 bytes): cannot digest this", "(*touchy).Apply"} {
		wantContains(t, string(out), want)
	}
}
