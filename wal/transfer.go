package wal

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A snapshot travels as it is stored. The sender does not expand a block that lies within one chunk, and the receiver does
// not compress it again. A chunk that begins or ends within a compressed block has that part compressed by itself.

// ReadCompressed is like replica.ReadChunk, but sets c.Compressed instead of c.Data. If none of the chunk's blocks is stored
// compressed, it reads nothing and leaves c unchanged. It may be called whenever ReadSnapshot may.
func (l *Log) ReadCompressed(c *core.InstallSnapshot, buffer *[]byte) error {
	if err := l.readCompressed(c, buffer); err != nil {
		return fmt.Errorf("snapshot %v at %d: %w", c.Snapshot.EntryID, c.Offset, err)
	}
	return nil
}

func (l *Log) readCompressed(c *core.InstallSnapshot, buffer *[]byte) error {
	from, err := l.beginSending(&c.Snapshot)
	if err != nil {
		return err
	}
	end := c.Offset + uint64(c.Length)
	if end < c.Offset || end > from.Size {
		l.keepSending(from)
		return replica.ErrCorrupt
	}
	if !from.hasCompressed(c.Offset, end) {
		l.keepSending(from)
		return nil
	}
	defer l.endSending(from, end)

	pieces := (*buffer)[:0]
	for at := c.Offset; at < end; {
		p, err := from.piece(at, end)
		if err != nil {
			return err
		}
		pieces = compressed.AppendPiece(pieces, p)
		at += uint64(p.Length)
	}
	*buffer = pieces
	c.Compressed = pieces
	return nil
}

// hasCompressed reports whether any data from begin to end is in a compressed block.
func (s *source) hasCompressed(begin, end uint64) bool {
	for at := begin; at < end; at += blockBytes - at%blockBytes {
		if s.blocks[at/blockBytes].compressed {
			return true
		}
	}
	return false
}

// piece returns the data from begin up to end or the end of its block. It is valid until the source is used again.
func (s *source) piece(begin, end uint64) (compressed.Piece, error) {
	i, skip := int(begin/blockBytes), int(begin%blockBytes)
	length := int(min(end-begin, uint64(s.length(i)-skip)))
	if length == s.length(i) {
		stored, err := s.readStored(i, &s.codec.packed)
		return compressed.Piece{Length: length, Bytes: stored}, err
	}

	if err := s.load(i); err != nil {
		return compressed.Piece{}, err
	}
	p := compressed.Piece{Length: length, Bytes: s.data[skip:][:length]}
	if !s.blocks[i].compressed {
		return p, nil
	}
	packed, err := s.codec.compress(p.Bytes)
	if err == nil && len(packed) < length {
		p.Bytes = packed
	}
	return p, err
}

// writeChunk adds a chunk to the file, and stores the compressed pieces that are whole blocks as they are.
func (w *writer) writeChunk(c *core.SnapshotChunk) error {
	data := c.Data
	for p, rest, ok := compressed.NextPiece(c.Compressed); ok && p.Length <= len(data); p, rest, ok = compressed.NextPiece(rest) {
		part := data[:p.Length]
		data = data[p.Length:]

		var err error
		whole := len(w.block) == 0 && (p.Length == blockBytes || (c.Last && len(data) == 0))
		if whole && p.IsCompressed() {
			_, _ = w.sum.Write(part)
			err = w.put(p.Bytes, true)
		} else {
			_, err = w.Write(part)
		}
		if err != nil {
			return err
		}
	}
	_, err := w.Write(data)
	return err
}
