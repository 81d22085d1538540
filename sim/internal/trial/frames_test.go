package trial

import (
	"bytes"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// Messages are read as they were written, wherever the stream is split. A misplaced frame boundary is detected.
func TestFrames(t *testing.T) {
	for seed := range uint64(40) {
		d := Rand(seed)
		var f Connection
		for i := range 200 {
			f.Put(bytes.Repeat([]byte{byte(i)}, 2+d.Index(300)))
		}
		written := f
		written.stream = slices.Clone(f.stream)
		if err := f.Check(choice.New(seed)); err != nil || len(f.ends) != 200 {
			t.Fatalf("seed %d: %d messages: %v", seed, len(f.ends), err)
		}
		written.ends[0]--
		if written.Check(choice.New(seed)) == nil {
			t.Errorf("seed %d: a message that is a byte too long is not noticed", seed)
		}
	}
}
