// Package compressed compresses the blocks of snapshots, and carries them from one replica's disk to another's in that
// form.
//
// Offsets, windows and checksums still count uncompressed bytes. So the core is unaware of compression, and each chunk of
// a transfer may travel in either form.
package compressed

import (
	"errors"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// BlockBytes is the most data that is compressed as one unit.
const BlockBytes = 256 << 10

// Codec compresses and expands blocks with zstd. The zero Codec is ready for use, and allocates its memory on first use.
type Codec struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

// Compress appends the compressed form of a block to dst.
func (c *Codec) Compress(dst, block []byte) ([]byte, error) {
	if c.encoder == nil {
		// The default window would cost 8 MiB, and nothing refers to anything outside its block.
		encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithWindowSize(BlockBytes), zstd.WithLowerEncoderMem(true))
		if err != nil {
			return nil, err
		}
		c.encoder = encoder
	}
	return c.encoder.EncodeAll(block, dst), nil
}

var errLength = errors.New("a compressed block has the wrong length")

// Expand appends the data of a compressed block to dst, and fails unless that is length bytes. Whatever the block
// contains, Expand gives up soon after BlockBytes.
func (c *Codec) Expand(dst, block []byte, length int) ([]byte, error) {
	if length > BlockBytes {
		return nil, errLength
	}
	if c.decoder == nil {
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(BlockBytes))
		if err != nil {
			return nil, err
		}
		c.decoder = decoder
	}

	// The decoder does not see the earlier data, so a block that it accepts can also be expanded alone.
	dst = slices.Grow(dst, length)
	data, err := c.decoder.DecodeAll(block, dst[len(dst):])
	if err != nil {
		return nil, err
	}
	if len(data) != length {
		return nil, errLength
	}
	return append(dst, data...), nil
}
