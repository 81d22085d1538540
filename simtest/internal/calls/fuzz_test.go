package calls

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// stateless is a state machine that does nothing.
type stateless struct{}

func (stateless) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (stateless) Query(_, reply []byte) []byte              { return reply }
func (stateless) Snapshot() io.WriterTo                     { return bytes.NewReader(nil) }
func (stateless) Restore(io.Reader) error                   { return nil }

// A fuzzer makes progress only if a change to one part of its input leaves the other commands alone.
func TestDrawsDecideOneCommandEach(t *testing.T) {
	generated := func(draws string, most int) (commands []string) {
		s := &Subject{
			Open: func(string) (Instance, error) {
				return Instance{Machine: stateless{}, State: func() any { return 0 }}, nil
			},
			Command: func(r *rand.Rand, _ any, _ []Exchange) []byte {
				command := strconv.Itoa(r.IntN(1_000_000))
				commands = append(commands, command)
				return []byte(command)
			},
		}
		if failed := Fuzz(s, nil, []byte(draws), 1, most); failed != nil {
			t.Fatal(failed.Failure())
		}
		return commands
	}

	// Each command takes two draws: one for its kind, and one in the generator.
	before, after := generated("....aaaa....bbbb....aaaa", 10), generated("....aaaa....bbbc....aaaa", 10)
	if len(before) != 3 || before[0] != before[2] || before[0] == before[1] {
		t.Fatalf("equal draws must give equal commands, and others not: %q", before)
	}
	if len(after) != 3 || after[0] != before[0] || after[1] == before[1] || after[2] != before[2] {
		t.Errorf("one byte has changed %q to %q", before, after)
	}
	if got := generated("....aaaa....bbbb....aaaa", 2); !slices.Equal(got, before[:2]) {
		t.Errorf("with a limit of two, the commands are %q", got)
	}
	for draws, want := range map[string]int{"": 0, ".": 1} {
		if got := generated(draws, 10); len(got) != want {
			t.Errorf("the input %q gives the commands %q, want %d", draws, got, want)
		}
	}
}
