package compressed

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// chunkOf encodes pieces as the first chunk of a snapshot of that size.
func chunkOf(size uint64, pieces ...Piece) []byte {
	c := &core.InstallSnapshot{Snapshot: core.Snapshot{EntryID: core.EntryID{Term: 2, Index: 3}, Size: size, Checksum: 4}, Round: 5, Sent: 6}
	for _, p := range pieces {
		c.Compressed = AppendPiece(c.Compressed, p)
	}
	return AppendChunk(nil, &core.Message{Kind: core.KindInstallSnapshot, Cluster: 7, From: 1, To: 2, Boot: 1, Term: 2, InstallSnapshot: c})
}

func compress(t testing.TB, data []byte) []byte {
	b, err := new(Codec).Compress(nil, data)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The file has a chunk of peer protocol 5. Its compressed bytes are not compared, because encoders may improve.
func TestGoldenChunk(t *testing.T) {
	text, err := os.ReadFile("testdata/chunk-5.txt")
	if err != nil {
		t.Fatal(err)
	}
	golden, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}

	var m core.Message
	if err := new(Codec).DecodeChunk(golden, &m, nil); err != nil {
		t.Fatal(err)
	}
	want := strings.Repeat("state ", 100) + "end"
	if c := m.InstallSnapshot; string(c.Data) != want || int(c.Length) != len(want) || c.Sent != 6 {
		t.Errorf("the chunk is %+v", c)
	}
	if again := AppendChunk(nil, &m); !bytes.Equal(again, golden) {
		t.Errorf("it is now encoded as %x", again)
	}
}

func TestMalformedChunksAreRefusedCheaply(t *testing.T) {
	block := Piece{BlockBytes, compress(t, make([]byte, BlockBytes))}
	var stream bytes.Buffer // its header does not tell how long it is
	w, err := zstd.NewWriter(&stream, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(BlockBytes))
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write(make([]byte, 16<<20))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}

	for what, b := range map[string][]byte{
		"no piece":               chunkOf(1),
		"an empty piece":         chunkOf(1, Piece{}),
		"more bytes than data":   chunkOf(9, Piece{1, []byte("ab")}),
		"no zstd":                chunkOf(9, Piece{9, []byte("ab")}),
		"less data than stated":  chunkOf(999, Piece{999, compress(t, make([]byte, 998))}),
		"more data than stated":  chunkOf(999, Piece{999, block.Bytes}),
		"more than a block":      chunkOf(1<<30, Piece{BlockBytes + 1, compress(t, make([]byte, BlockBytes+1))}),
		"more than the snapshot": chunkOf(BlockBytes-1, block),
		"more than any chunk":    chunkOf(1<<40, slices.Repeat([]Piece{block}, core.LimitBytesMax/BlockBytes+1)...),
		"an endless frame":       chunkOf(1<<30, Piece{BlockBytes, stream.Bytes()}),
		"many frames":            chunkOf(1<<30, Piece{BlockBytes, bytes.Repeat(block.Bytes, 1000)}),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := new(Codec).DecodeChunk(b, new(core.Message), nil)
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err != wire.ErrMalformed || took > 16*BlockBytes {
			t.Errorf("%s: %v, after allocating %d bytes", what, err, took)
		}
	}
}

func FuzzDecodeChunk(f *testing.F) {
	valid := chunkOf(1<<20, Piece{600, compress(f, bytes.Repeat([]byte("state "), 100))}, Piece{3, []byte("end")})
	for _, end := range []int{0, 3, 5, 100, len(valid) - 5, len(valid) - 4} {
		f.Add(valid[:end])
	}
	var codec Codec
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.LittleEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, castagnoli))
		var m core.Message
		if codec.DecodeChunk(b, &m, nil) != nil {
			return
		}
		if again := AppendChunk(nil, &m); !bytes.Equal(again, b) {
			t.Fatalf("%x is encoded as %x", b, again)
		}
		b[len(b)/2] ^= 1
		if codec.DecodeChunk(b, &m, nil) == nil {
			t.Fatal("a corrupt chunk is accepted")
		}
	})
}
