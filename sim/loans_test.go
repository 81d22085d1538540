package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A retainingStorage keeps what it is lent.
type retainingStorage struct {
	replica.Storage
	kept replica.Write
}

func (s *retainingStorage) Append(w *replica.Write) error {
	s.kept = *w
	w.SnapshotFailed = true
	return nil
}

func TestLogLosesWhatItRetains(t *testing.T) {
	wr := replica.Write{Entries: []core.Entry{{Data: []byte("command")}}, Chunk: core.SnapshotChunk{Data: []byte("chunk")}}
	var log retainingStorage
	if err := new(lender).append(&log, &wr); err != nil {
		t.Fatal(err)
	}

	if log.kept.Entries[0].Data != nil || string(log.kept.Chunk.Data) == "chunk" {
		t.Errorf("the log can still use %+v", log.kept)
	}
	if string(wr.Entries[0].Data) != "command" || string(wr.Chunk.Data) != "chunk" || !wr.SnapshotFailed {
		t.Errorf("the write has become %+v", wr)
	}
}
