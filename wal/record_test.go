package wal

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A write that is longer than what was reserved for it would overflow its segment.
func TestWriteBytesIsExact(t *testing.T) {
	for parts := range 16 {
		w := &replica.Write{}
		w.Reset, w.Truncate, w.Compact = parts&1 != 0, core.Index(parts&2), core.Index(parts&4)
		w.ResetTo.Configuration.Voters = []core.ReplicaID{1, 2}
		if parts&8 != 0 {
			w.Entries = []core.Entry{{}, {Data: []byte("data")}}
		}
		if got, want := writeBytes(w), len(appendWrite(nil, w)); got != want {
			t.Errorf("parts %04b: %d bytes, want %d", parts, got, want)
		}
	}
}
