package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// sender returns a log with a snapshot of two compressible blocks, one of noise, and more text.
func sender(t *testing.T) (w *workload, s core.Snapshot, data []byte) {
	for len(data) < 5*blockBytes+blockBytes/3 {
		data = fmt.Appendf(data, `{"id":%d,"state":"waiting"}`, len(data))
	}
	_, _ = rand.NewChaCha8([32]byte{}).Read(data[2*blockBytes : 3*blockBytes])

	w = newWorkload()
	all(t, w.begin, w.grow(1))
	s = core.Snapshot{EntryID: w.tail.EntryID, Digest: w.tail.Digest, Configuration: storagetest.Founding}
	must(nil, w.log.SaveSnapshot(&s, bytes.NewReader(data)))
	must(nil, w.write(replica.Write{PublishSet: true, Publish: s}))
	all(t, w.sync)
	return w, s, data
}

// transfer passes a chunk to another log, and returns how many bytes that takes on a connection.
func transfer(from, to *workload, c *core.InstallSnapshot, compress bool) (sent int) {
	if compress {
		must(nil, from.log.ReadCompressed(c, new([]byte)))
	}
	if c.Compressed == nil {
		must(nil, replica.ReadChunk(from.log, c, new([]byte)))
		sent = len(c.Data)
	} else {
		m := core.Message{Kind: core.KindInstallSnapshot, InstallSnapshot: c}
		b := compressed.AppendChunk(nil, &m)
		must(nil, new(compressed.Codec).DecodeChunk(b, &m, nil))
		c, sent = m.InstallSnapshot, len(b)
	}
	must(nil, to.write(replica.Write{ChunkSet: true, Chunk: core.SnapshotChunk{Snapshot: c.Snapshot, Offset: c.Offset, Data: c.Data,
		Compressed: c.Compressed, Last: c.Offset+uint64(c.Length) == c.Snapshot.Size}}))
	return sent
}

func TestSnapshotTravelsAsItIsStored(t *testing.T) {
	from, s, data := sender(t)
	for _, c := range []struct {
		first, others uint64 // the lengths of the chunks
		plainFirst    bool   // as from an earlier release, before a new leader resumes the transfer
		asStored      bool
	}{
		{blockBytes, blockBytes, false, true},
		{2 * blockBytes, 4 * blockBytes, false, true},
		{blockBytes, blockBytes, true, false},
		{100, 2 * blockBytes, true, false},
		{blockBytes - 1, blockBytes, false, false},
		{50_000, 50_000, false, false},
	} {
		to, sent := newWorkload(), 0
		all(t, to.begin)
		from.log.closeSending()
		for at, length := uint64(0), c.first; at < s.Size; at, length = at+length, c.others {
			chunk := core.InstallSnapshot{Snapshot: s, Offset: at, Length: uint32(min(length, s.Size-at))}
			sent += transfer(from, to, &chunk, at > 0 || !c.plainFirst)
		}
		all(t, to.sync)

		r, err := to.log.OpenSnapshot(&s)
		must(nil, err)
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%+v: the received snapshot differs: %v", c, err)
		}
		if !c.plainFirst && sent > len(data)/2 {
			t.Errorf("%+v: %d bytes are sent for %d", c, sent, len(data))
		}
		if !c.asStored {
			continue
		}
		if from.log.shared.sending.codec.Codec != (compressed.Codec{}) {
			t.Errorf("%+v: the sender has expanded or compressed a block", c)
		}
		if packed := to.log.receiving.packed; len(packed) < blockBytes { // otherwise the latest attempt was at the noise
			t.Errorf("%+v: the receiver has compressed a block to %d bytes", c, len(packed))
		}
	}
}

func (l *Log) closeSending() {
	if s := l.takeSending(); s != nil {
		must(nil, s.Close())
	}
}

func TestCorruptBlockIsNotSent(t *testing.T) {
	w, s, _ := sender(t)
	file, _ := w.files.Read(snapshotName(1))
	file[100] ^= 1
	w.files.Put(snapshotName(1), file)
	for _, length := range []uint32{1000, blockBytes} {
		c := core.InstallSnapshot{Snapshot: s, Length: length}
		if err := w.log.ReadCompressed(&c, new([]byte)); !errors.Is(err, replica.ErrCorrupt) || c.Compressed != nil {
			t.Errorf("a chunk of %d bytes: %v", length, err)
		}
	}
}
