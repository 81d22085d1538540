package transport

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/wal"
)

func TestOnlyTheSameDirectoryCanBeACopy(t *testing.T) {
	first, second, third := wal.Life{1}, wal.Life{2}, wal.Life{3}
	var k Link
	for _, step := range []struct {
		name   string
		hello  Hello
		copied bool
	}{
		{"the first hello", Hello{Life: first, Boot: 5, Process: 1}, false},
		{"a second connection", Hello{Life: first, Boot: 5, Process: 1}, false},
		{"a copy with the same boot", Hello{Life: first, Boot: 5, Process: 2}, true},
		{"an older copy", Hello{Life: first, Boot: 4, Process: 3}, true},
		{"a restart", Hello{Life: first, Boot: 6, Process: 4}, false},
		{"another directory with the same boot", Hello{Life: second, Boot: 6, Process: 5}, false},
		{"another directory with an earlier boot", Hello{Life: third, Boot: 1, Process: 6}, false},
		{"a copy of that directory", Hello{Life: third, Boot: 1, Process: 7}, true},
	} {
		if got := k.noteProcess(&step.hello); got != step.copied {
			t.Errorf("%s is taken for a copy: %t", step.name, got)
		}
	}
}
