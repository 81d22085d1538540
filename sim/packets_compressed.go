package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/wal"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// With Scenario.Compressed, a chunk is read a second time, in the form in which the log stores it, and only that form is
// sent. The receiver must expand it to the data that the replica has read, and its log must restore the same snapshot.

// compression holds the memory for that.
type compression struct {
	codec          compressed.Codec
	sent, received []byte
}

// maybeCompress returns m, or a copy whose chunk also has its compressed form. That is valid until the next call.
func (h *host) maybeCompress(m *core.Message) *core.Message {
	w := h.w
	if m.Kind != core.KindInstallSnapshot || !w.scenario.Compressed || h.disk.log == nil || m.To%3 == 0 {
		return m
	}

	stored, chunk := *m, *m.InstallSnapshot
	stored.InstallSnapshot = &chunk
	if err := h.disk.own.(*wal.Log).ReadCompressed(&chunk, &w.compression.sent); err != nil {
		w.failAt(Safety, h.index, propertyStorage, fmt.Sprintf("a chunk can be read, but not in compressed form: %v", err))
	}
	return &stored
}

// appendPacket appends the encoding of m.
func appendPacket(dst []byte, m *core.Message) []byte {
	if c := m.InstallSnapshot; c != nil && c.Compressed != nil {
		return compressed.AppendChunk(dst, m)
	}
	return wire.AppendMessage(dst, m)
}

// decode sets m to the message in a packet. It is valid until the next call.
func (w *world) decode(b []byte, m *core.Message) error {
	if len(b) == 0 || b[0] != compressed.Kind {
		return w.decoder.Decode(b, m)
	}

	if err := w.compression.codec.DecodeChunk(b, m, w.compression.received); err != nil {
		return err
	}
	w.compression.received = m.InstallSnapshot.Data
	w.result.compressedChunks++
	return nil
}
