package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/compressed"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// A snapshot file contains the data in blocks, a block table, the snapshot's metadata, and a footer that locates the
// table:
//
//	block ...                    256 KiB of data each; the last may be shorter
//	offset:u64 digest:u64 ...    one pair per block
//	metadata                     see wire/entry.go
//	magic:u64 life file:u64 table:u64 blocks:u64 check:u64
//
// A block is compressed with zstd if that saves at least an eighth. The stored offset is shifted left by one, and its
// lowest bit marks a compressed block. check is the checksum of everything from the table on.
const (
	blockBytes        = compressed.BlockBytes
	compressMin       = 16 << 10 // shorter blocks are not compressed
	snapshotMagic     = 0x31656c6966736e73
	snapshotTailBytes = 8 + 16 + 4*8
	// expansionMax is a generous upper bound on the compression ratio of a block.
	expansionMax = 1 << 20
)

// block is an entry of the block table.
type block struct {
	offset     int64
	compressed bool
	digest     uint64
}

// codec compresses and expands blocks, and holds the buffers for that.
type codec struct {
	compressed.Codec
	packed []byte
	gather []byte // reusable buffer for the block being filled
}

// compress returns the compressed form of b, which is valid until the codec is used again.
func (c *codec) compress(b []byte) (_ []byte, err error) {
	c.packed, err = c.Compress(c.packed[:0], b)
	return c.packed, err
}

// writer writes a stream to a snapshot file.
type writer struct {
	skip, backoff int // blocks; see backoffBlocksMax

	codec  *codec
	file   vfs.File
	life   Life
	number uint64
	sum    replica.Checksum
	block  []byte // the block being filled
	blocks []block
	at     int64
}

// Write implements io.Writer.
func (w *writer) Write(b []byte) (int, error) {
	n := len(b)
	_, _ = w.sum.Write(b)
	for len(b) > 0 {
		if len(w.block) == 0 && len(b) >= blockBytes {
			if err := w.writeBlock(b[:blockBytes]); err != nil {
				return 0, err
			}
			b = b[blockBytes:]
			continue
		}

		k := min(len(b), blockBytes-len(w.block))
		w.block = append(w.block, b[:k]...)
		b = b[k:]
		if len(w.block) == blockBytes {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

// backoffBlocksMax bounds how many blocks are stored as they are after one that compression did not shrink. A failed
// attempt costs several times as much as all the rest of saving a block.
const backoffBlocksMax = 31

// flush writes the buffered block.
func (w *writer) flush() error {
	b := w.block
	w.block = w.block[:0]
	return w.writeBlock(b)
}

// writeBlock writes the data of a block, compressed if that pays.
func (w *writer) writeBlock(b []byte) error {
	if w.skip > 0 {
		w.skip--
	} else if len(b) >= compressMin {
		packed, err := w.shrink(b)
		if err != nil {
			return err
		}
		if packed != nil {
			w.backoff = 0
			return w.put(packed, true)
		}
		w.backoff = min(2*w.backoff+1, backoffBlocksMax)
		w.skip = w.backoff
	}
	return w.put(b, false)
}

// put writes a block in the form in which it is stored.
func (w *writer) put(b []byte, isCompressed bool) error {
	k := block{offset: w.at, compressed: isCompressed, digest: digest.Bytes(blockSeed(w.life, w.number, len(w.blocks)), b)}
	if _, err := w.file.WriteAt(b, w.at); err != nil {
		return err
	}
	w.at += int64(len(b))
	w.blocks = append(w.blocks, k)
	return nil
}

// shrink returns the compressed block, or nil if that saves less than an eighth. After a block that did not shrink, it
// tries a sample first.
func (w *writer) shrink(b []byte) (packed []byte, err error) {
	tries := [][]byte{b[:compressMin], b}
	if w.backoff == 0 {
		tries = tries[1:]
	}
	for _, part := range tries {
		if packed, err = w.codec.compress(part); err != nil || len(packed) > len(part)-len(part)/8 {
			return nil, err
		}
	}
	return packed, nil
}

// blockSeed binds a block's checksum to its location, so that a misplaced block is detected.
func blockSeed(life Life, file uint64, i int) uint64 {
	return digest.Word(digest.Word(digest.Bytes(0, life[:]), file), uint64(i))
}

// finish writes the last block, the table, the metadata and the footer, and syncs and closes the file.
func (w *writer) finish(s *core.Snapshot) error {
	if len(w.block) > 0 {
		if err := w.flush(); err != nil {
			return err
		}
	}
	le := binary.LittleEndian
	b := w.block[:0]
	for _, k := range w.blocks {
		offset := uint64(k.offset) << 1
		if k.compressed {
			offset |= 1
		}
		b = le.AppendUint64(le.AppendUint64(b, offset), k.digest)
	}
	b = wire.AppendSnapshot(b, s)
	b = le.AppendUint64(b, snapshotMagic)
	b = append(b, w.life[:]...)
	b = le.AppendUint64(b, w.number)
	b = le.AppendUint64(b, uint64(w.at))
	b = le.AppendUint64(b, uint64(len(w.blocks)))
	b = le.AppendUint64(b, digest.Finish(digest.Bytes(snapshotMagic, b)))
	w.block = b[:0]
	if _, err := w.file.WriteAt(b, w.at); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	return w.file.Close()
}

// source reads the stream of a snapshot file.
type source struct {
	codec  *codec
	file   vfs.File
	life   Life
	number uint64
	core.Snapshot
	blocks []block // plus a sentinel that marks the end of the last block
	held   int     // the block in data; -1: none
	data   []byte
	offset uint64 // of Read
}

// errBlock reports a corrupt snapshot file.
var errBlock = fmt.Errorf("%w: snapshot checksum mismatch", replica.ErrCorrupt)

// unreadable wraps a read error as corruption.
func unreadable(err error) error { return fmt.Errorf("%w: %w", replica.ErrCorrupt, err) }

// openSource reads the table and the metadata of a snapshot file.
func openSource(f vfs.File, c *codec, life Life, number uint64) (*source, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	tail := make([]byte, snapshotTailBytes)
	if size < snapshotTailBytes {
		return nil, errBlock
	}
	if err := readWithRetry(f, tail, size-snapshotTailBytes); err != nil {
		return nil, unreadable(err)
	}
	table, blocks := le.Uint64(tail[32:]), le.Uint64(tail[40:])
	if le.Uint64(tail) != snapshotMagic || Life(tail[8:24]) != life || le.Uint64(tail[24:]) != number ||
		table > uint64(size)-snapshotTailBytes || blocks > (uint64(size)-table)/16 {
		return nil, errBlock
	}
	b := make([]byte, uint64(size)-table)
	if err := readWithRetry(f, b, int64(table)); err != nil {
		return nil, unreadable(err)
	}
	if digest.Finish(digest.Bytes(snapshotMagic, b[:len(b)-8])) != le.Uint64(b[len(b)-8:]) {
		return nil, errBlock
	}
	s := &source{codec: c, file: f, life: life, number: number, held: -1}
	for range blocks {
		offset := le.Uint64(b)
		s.blocks = append(s.blocks, block{int64(offset >> 1), offset&1 != 0, le.Uint64(b[8:])})
		b = b[16:]
	}
	s.blocks = append(s.blocks, block{offset: int64(table)})
	if _, err := wire.DecodeSnapshot(b, &s.Snapshot); err != nil || s.Size > uint64(size)*expansionMax || blocks != (s.Size+blockBytes-1)/blockBytes {
		return nil, errBlock
	}
	return s, nil
}

// length returns the length of the data in block i.
func (s *source) length(i int) int { return int(min(s.Size-uint64(i)*blockBytes, blockBytes)) }

// readStored reads block i as it is stored into *buffer, which it enlarges if necessary, and verifies its checksum.
func (s *source) readStored(i int, buffer *[]byte) ([]byte, error) {
	k := &s.blocks[i]
	n, length := s.blocks[i+1].offset-k.offset, int64(s.length(i))
	if n <= 0 || n > length || k.compressed != (n < length) {
		return nil, errBlock
	}
	if int64(cap(*buffer)) < n {
		*buffer = make([]byte, length)
	}

	b := (*buffer)[:n]
	if err := readWithRetry(s.file, b, k.offset); err != nil {
		return nil, unreadable(err)
	}
	if digest.Bytes(blockSeed(s.life, s.number, i), b) != k.digest {
		return nil, errBlock
	}
	return b, nil
}

// load puts the data of block i into s.data.
func (s *source) load(i int) error {
	if s.held == i {
		return nil
	}
	s.held = -1
	buffer := &s.data
	if s.blocks[i].compressed {
		buffer = &s.codec.packed
	}
	b, err := s.readStored(i, buffer)
	if err != nil {
		return err
	}

	if s.blocks[i].compressed {
		b, err = s.codec.Expand(s.data[:0], b, s.length(i))
		if err != nil {
			return errors.Join(errBlock, err)
		}
	}
	s.data = b
	s.held = i
	return nil
}

// readAt reads the snapshot's data at offset into p and returns the number of bytes read.
func (s *source) readAt(p []byte, offset uint64) (n int, err error) {
	for n < len(p) && offset < s.Size {
		k, err := s.readBlock(p[n:], int(offset/blockBytes), int(offset%blockBytes))
		if err != nil {
			return n, err
		}
		n += k
		offset += uint64(k)
	}
	return n, nil
}

// readBlock reads the data of block i into p, except for its first skip bytes.
func (s *source) readBlock(p []byte, i, skip int) (int, error) {
	if skip == 0 && len(p) >= s.length(i) && !s.blocks[i].compressed { // it needs no copy
		b, err := s.readStored(i, &p)
		return len(b), err
	}
	if err := s.load(i); err != nil {
		return 0, err
	}
	return copy(p, s.data[skip:]), nil
}

// Read implements io.Reader.
func (s *source) Read(p []byte) (int, error) {
	n, err := s.readAt(p, s.offset)
	s.offset += uint64(n)
	if err == nil && n == 0 && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

// Close implements io.Closer.
func (s *source) Close() error { return s.file.Close() }
