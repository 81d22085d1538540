package wire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// A stream is a sequence of frames with any payload:
//
//	 0            4            8
//	┌────────────┬────────────┬─────────┐
//	│ length:u32 │ crc32c     │ payload │
//	│            │ of length  │         │
//	└────────────┴────────────┴─────────┘
//
// The payload contains its own checksum if it needs one. The length has a checksum because a
// wrong length would make the reader wait for bytes that may never come.
const frameHeadBytes = 8

// ErrFrame is returned for a frame header whose checksum does not match.
var ErrFrame = errors.New("wire: not a frame")

// BeginFrame appends a placeholder for a frame header. Append the payload next, then call EndFrame.
func BeginFrame(dst []byte) []byte {
	return append(dst, 0, 0, 0, 0, 0, 0, 0, 0)
}

// EndFrame fills in the header of the frame that starts at b[begin] and extends to the end of b. begin is the length of
// dst before BeginFrame. The payload must be shorter than 4 GiB.
func EndFrame(b []byte, begin int) []byte {
	head := b[begin : begin+frameHeadBytes]
	binary.LittleEndian.PutUint32(head, uint32(len(b)-begin-frameHeadBytes))
	binary.LittleEndian.PutUint32(head[4:], crc32.Checksum(head[:4], castagnoli))
	return b
}

// AppendFrame appends a frame with the given payload. A reader checks only the frame's length:
// a message contains a checksum, any other payload needs one of its own.
func AppendFrame(dst, payload []byte) []byte {
	return EndFrame(append(BeginFrame(dst), payload...), len(dst))
}

// FrameReader reads whole frames from a stream, however the stream is split into reads.
type FrameReader struct {
	r        io.Reader
	bytesMax int // of one payload
	buf      []byte
	begin    int // buf[begin:end] has been read but not returned yet
	end      int
	filled   bool // by the latest read
	small    int  // consecutive small reads
	err      error
}

// The buffer begins with readBytesMin, because a host with many groups has thousands of almost idle readers. It grows to
// readBytes once a read has filled it. For a longer frame it grows as the bytes arrive, to at most four times what has
// arrived. It is dropped after smallReadsMax consecutive reads for which the first size would have done.
const (
	readBytesMin  = 1 << 10
	readBytes     = 16 << 10
	smallReadsMax = 64
)

// NewFrameReader returns a reader of frames from r. It accepts payloads of at most
// payloadBytesMax bytes, and never more than MessageBytesMax.
func NewFrameReader(r io.Reader, payloadBytesMax int) *FrameReader {
	return &FrameReader{r: r, bytesMax: min(payloadBytesMax, MessageBytesMax), buf: make([]byte, readBytesMin)}
}

// Next returns the payload of the next frame, which is valid until the next call. It returns
// io.EOF if the stream ends after a whole frame, and io.ErrUnexpectedEOF if it ends within one.
// After an error the next frame cannot be found, and every further call returns the same error.
func (f *FrameReader) Next() ([]byte, error) {
	if f.err != nil {
		return nil, f.err
	}
	if err := f.fill(frameHeadBytes); err != nil {
		return nil, f.fail(err)
	}
	head := f.buf[f.begin:]
	if crc32.Checksum(head[:4], castagnoli) != binary.LittleEndian.Uint32(head[4:]) {
		return nil, f.fail(ErrFrame)
	}
	n := uint64(binary.LittleEndian.Uint32(head))
	if n > uint64(f.bytesMax) {
		return nil, f.fail(ErrTooLarge)
	}
	if err := f.fill(frameHeadBytes + int(n)); err != nil {
		return nil, f.fail(err)
	}
	payload := f.buf[f.begin+frameHeadBytes:][:n:n]
	f.begin += frameHeadBytes + int(n)
	return payload, nil
}

func (f *FrameReader) fail(err error) error {
	f.err = err
	return err
}

// fill reads until n bytes are there. It gives up after 100 consecutive reads without a byte.
func (f *FrameReader) fill(n int) error {
	for idle := 0; f.end-f.begin < n; {
		f.makeSpace(n)
		k, err := f.r.Read(f.buf[f.end:])
		if k < 0 || k > len(f.buf)-f.end {
			panic("wire: io.Reader returned an invalid count")
		}
		f.end += k
		f.filled = f.end == len(f.buf)
		f.small++
		if max(n, f.end) >= readBytesMin {
			f.small = 0
		}
		switch {
		case f.end-f.begin >= n:
			// An error that came with the last bytes will be returned by the next read.
			return nil
		case err == io.EOF && f.end > f.begin:
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case k > 0:
			idle = 0
		default:
			idle++
			if idle == 100 {
				return io.ErrNoProgress
			}
		}
	}
	return nil
}

// makeSpace frees or allocates space after end, so that n bytes from begin on can eventually be read.
func (f *FrameReader) makeSpace(n int) {
	if f.begin > 0 {
		// This moves at most part of one frame, once for each frame that is not complete yet.
		f.end = copy(f.buf, f.buf[f.begin:f.end])
		f.begin = 0
	}
	size := len(f.buf)
	switch {
	case f.filled && size < readBytes:
		size *= 4
	case n > size && f.end >= size/2:
		size = min(n, 2*size)
	case f.small >= smallReadsMax && n < readBytesMin:
		size = readBytesMin
	}
	if size != len(f.buf) {
		f.buf = append(make([]byte, 0, size), f.buf[:f.end]...)[:size]
	}
}
