package trial

import (
	"bytes"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// Servers send messages as frames on TCP connections, which may split them anywhere, whereas simulated packets arrive
// whole and out of order. To test the framing, the first messages of one replica are also written to a Connection, and
// read back at the end of the run.

// A Connection holds the frames that one replica has written.
type Connection struct {
	stream  []byte
	ends    []int // the offset at which each frame ends
	longest int   // the length of the longest payload
}

// framesBytes bounds the bytes written to a Connection. It is several times the reader's initial buffer.
const framesBytes = 64 << 10

// Put writes a message to the connection, unless the connection is full.
func (f *Connection) Put(message []byte) {
	if len(f.stream)+len(message) > framesBytes {
		return
	}
	if f.stream == nil {
		f.stream = make([]byte, 0, framesBytes+framesBytes/8)
	}
	f.stream = wire.AppendFrame(f.stream, message)
	f.ends = append(f.ends, len(f.stream))
	f.longest = max(f.longest, len(message))
}

// Check reads the connection back. source decides whether the stream is intact, truncated, corrupt, or has a frame that
// exceeds the reader's limit. Check returns an error unless the reader returns every message before that point, and
// then the right error.
func (f *Connection) Check(source *choice.Source) error {
	if len(f.ends) == 0 {
		return nil
	}
	st := source.Stream("frames/cut", 0, 0)
	last := len(f.ends) - 1 - source.Choose(st, min(len(f.ends), choice.AlternativesMax))
	begin := 0
	if last > 0 {
		begin = f.ends[last-1]
	}
	r := cutReader{stream: f.stream[:f.ends[last]], word: uint64(source.Choose(st, choice.AlternativesMax))}
	limit, end := f.longest, io.EOF
	switch source.Choose(st, 4) {
	case 1:
		r.stream, end = f.stream[:begin+1+source.Choose(st,
			min(f.ends[last]-begin-1, choice.AlternativesMax))], io.ErrUnexpectedEOF
	case 2:
		f.stream[begin+source.Choose(st, 8)] ^= 1
		end = wire.ErrFrame
	case 3:
		for last = 0; f.payload(last) < f.longest; last++ {
		}
		r.stream, limit, end = f.stream, f.longest-1, wire.ErrTooLarge
	default:
		r.stream, last = f.stream, len(f.ends)
	}
	reader := wire.NewFrameReader(&r, limit)
	for i := range last {
		got, err := reader.Next()
		if n := f.payload(i); err != nil || !bytes.Equal(got, f.stream[f.ends[i]-n:f.ends[i]]) {
			return fmt.Errorf("message %d of a connection, of %d bytes, was read as one of %d; error: %v",
				i+1, n, len(got), err)
		}
	}
	if _, err := reader.Next(); err != end {
		return fmt.Errorf("a connection has to end after %d messages with %v, but the error is %v", last, end, err)
	}
	return nil
}

// payload returns the length of message i.
func (f *Connection) payload(i int) int {
	n := f.ends[i] - len(wire.BeginFrame(nil))
	if i > 0 {
		n -= f.ends[i-1]
	}
	return n
}

// A cutReader returns a stream in pieces of random length, some of them empty.
type cutReader struct {
	stream []byte
	word   uint64
}

// Read implements io.Reader.
func (r *cutReader) Read(p []byte) (n int, err error) {
	r.word = digest.Word(r.word, uint64(len(r.stream)))
	most := digest.Finish(r.word)
	n = copy(p, r.stream[:min(uint64(len(r.stream)), most>>8%(1<<(most%16)))])
	r.stream = r.stream[n:]
	if len(r.stream) == 0 {
		err = io.EOF
	}
	return n, err
}
