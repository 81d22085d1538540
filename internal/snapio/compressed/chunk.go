package compressed

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// The compressed form of a chunk, core.InstallSnapshot.Compressed, has one piece for each block that the chunk overlaps:
//
//	length:u32 size:u32 bytes ...
//
// length is that of the piece's data, at most BlockBytes, and size is the number of bytes that follow. They are compressed
// if size is less than length. On a connection, such a chunk is
//
//	Kind size:u32 message piece... crc32c:u32
//
// where message is the InstallSnapshot without data, in the encoding of package wire, and size is its length.

// Kind is the first byte of an encoded chunk. No message of package wire begins with it.
const Kind = 0xf9

const pieceHeadBytes = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Piece is the part of a chunk that lies within one block.
type Piece struct {
	Length int // of the data
	Bytes  []byte
}

// IsCompressed reports whether Bytes must be expanded. Otherwise they are the data.
func (p Piece) IsCompressed() bool { return len(p.Bytes) < p.Length }

// AppendPiece appends the encoding of p to dst.
func AppendPiece(dst []byte, p Piece) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(p.Length))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(p.Bytes)))
	return append(dst, p.Bytes...)
}

// NextPiece decodes the piece at the beginning of b, which it aliases. It returns false if there is no valid one.
func NextPiece(b []byte) (p Piece, rest []byte, ok bool) {
	if len(b) < pieceHeadBytes {
		return Piece{}, nil, false
	}
	length, size := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])
	b = b[pieceHeadBytes:]
	if size == 0 || size > length || length > BlockBytes || int(size) > len(b) {
		return Piece{}, nil, false
	}
	return Piece{Length: int(length), Bytes: b[:size]}, b[size:], true
}

// AppendChunk appends the encoding of m, an InstallSnapshot with Compressed set, to dst.
func AppendChunk(dst []byte, m *core.Message) []byte {
	bare, body := *m, *m.InstallSnapshot
	body.Data = nil
	bare.InstallSnapshot = &body

	begin := len(dst)
	dst = append(dst, Kind, 0, 0, 0, 0)
	message := len(dst)
	dst = wire.AppendMessage(dst, &bare)
	binary.LittleEndian.PutUint32(dst[begin+1:], uint32(len(dst)-message))
	dst = append(dst, body.Compressed...)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[begin:], castagnoli))
}

// DecodeChunk sets m to the message that b encodes. Its Data is expanded into buffer, and its Compressed aliases b. The
// data is no longer than that of an uncompressed chunk may be. The errors are those of package wire.
func (c *Codec) DecodeChunk(b []byte, m *core.Message, buffer []byte) error {
	message, pieces, err := splitChunk(b)
	if err != nil {
		return err
	}
	if err := wire.DecodeMessage(message, m); err != nil {
		return err
	}
	chunk := m.InstallSnapshot
	if chunk == nil || chunk.Length != 0 || chunk.Offset > chunk.Snapshot.Size {
		return wire.ErrMalformed
	}
	if !arePieces(pieces, min(chunk.Snapshot.Size-chunk.Offset, core.LimitBytesMax)) {
		return wire.ErrMalformed
	}

	data := buffer[:0]
	for p, rest, ok := NextPiece(pieces); ok; p, rest, ok = NextPiece(rest) {
		if !p.IsCompressed() {
			data = append(data, p.Bytes...)
		} else if data, err = c.Expand(data, p.Bytes, p.Length); err != nil {
			return wire.ErrMalformed
		}
	}
	chunk.Length = uint32(len(data))
	chunk.Data = data
	chunk.Compressed = pieces
	return nil
}

// splitChunk verifies the checksum of an encoded chunk, and returns its two parts.
func splitChunk(b []byte) (message, pieces []byte, err error) {
	const headBytes, checksumBytes = 5, 4
	if len(b) < headBytes+checksumBytes {
		return nil, nil, wire.ErrTruncated
	}
	end := len(b) - checksumBytes
	if crc32.Checksum(b[:end], castagnoli) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, nil, wire.ErrChecksum
	}

	body, size := b[headBytes:end], binary.LittleEndian.Uint32(b[1:])
	if b[0] != Kind || uint64(size) > uint64(len(body)) {
		return nil, nil, wire.ErrMalformed
	}
	return body[:size], body[size:], nil
}

// arePieces reports whether b consists of one or more pieces, with at most lengthMax bytes of data.
func arePieces(b []byte, lengthMax uint64) bool {
	for length := uint64(0); ; {
		p, rest, ok := NextPiece(b)
		length += uint64(p.Length)
		if !ok || length > lengthMax {
			return false
		}
		if len(rest) == 0 {
			return true
		}
		b = rest
	}
}
