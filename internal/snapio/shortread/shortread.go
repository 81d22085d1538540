// Package shortread makes the readers that tests lend to a state machine. They return fewer bytes than were asked for,
// as any io.Reader may, and so expose a Read that should be an io.ReadFull.
package shortread

import "io"

// A read returns at most one byte, and one more for each growthBytes that have been read. So even a small snapshot
// reaches a bufio.Reader in pieces, and a large one takes few calls.
const growthBytes = 64

// New returns a reader of from that never fills a buffer of more than one byte. It has no method but Read.
func New(from io.Reader) io.Reader { return &reader{from: from} }

type reader struct {
	from   io.Reader
	offset int64
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	if len(p) > 1 {
		p = p[:min(int64(len(p)-1), 1+r.offset/growthBytes)]
	}
	n, err := r.from.Read(p)
	r.offset += int64(n)
	return n, err
}
