// Package sticky remembers the errors of the streams that the library lends to an application's code. That code may drop
// an error, as unchecked prints and a deferred Flush do, so its own result does not show that a snapshot is whole.
package sticky

import (
	"cmp"
	"errors"
	"fmt"
	"io"
)

// refusalsMax is how often a stream repeats its error. It then lets its user reach the end, because a loop that waits
// only for io.EOF, or for all its bytes to be taken, would otherwise spin forever.
const refusalsMax = 1000

var errLate = errors.New("the snapshot was written to after its WriteTo had returned")

// Writer passes writes on to W until one fails or is short. All later ones fail too.
type Writer struct {
	W io.Writer

	err      error
	refusals int
}

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (int, error) {
	if w.err != nil {
		w.refusals++
		if w.refusals > refusalsMax {
			return len(b), w.err
		}
		return 0, w.err
	}

	n, err := w.W.Write(b)
	if err == nil && n != len(b) {
		err = io.ErrShortWrite
	}
	w.err = err
	return n, err
}

// Err returns the error of the first write that has failed, or nil.
func (w *Writer) Err() error { return w.err }

// ended takes the place of a destination that is no longer lent.
type ended struct{}

func (ended) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return 0, errLate
}

// Source is a snapshot whose WriteTo fails if any of its writes does.
type Source struct {
	From io.WriterTo

	// These describe the latest call of WriteTo.
	to     *Writer
	err    error
	itself bool
}

// WriteTo implements io.WriterTo. The error of a write takes precedence over the result of From.
func (s *Source) WriteTo(w io.Writer) (int64, error) {
	s.to = &Writer{W: w}
	n, err := s.From.WriteTo(s.to)
	s.to.W = ended{}

	s.itself = err != nil && s.to.err == nil
	s.err = cmp.Or(s.to.Err(), err)
	return n, s.err
}

// FailedItself reports whether WriteTo has failed although its destination has not.
func (s *Source) FailedItself() bool { return s.itself }

// Err returns the error of WriteTo, which the storage that has called it may have dropped. It also returns an error if
// From has tried to write more since then, as with a buffer that only its Close flushes.
func (s *Source) Err() error {
	if s.to != nil && errors.Is(s.to.err, errLate) {
		return errLate
	}
	return s.err
}

// WriteTo is from.WriteTo(w), except that it fails if any write does.
func WriteTo(w io.Writer, from io.WriterTo) (int64, error) {
	s := Source{From: from}
	return s.WriteTo(w)
}

// reader passes reads on until one fails. Later ones fail too.
type reader struct {
	from     io.Reader
	err      error
	refusals int
}

// Read implements io.Reader.
func (r *reader) Read(b []byte) (int, error) {
	if r.err != nil {
		r.refusals++
		if r.refusals > refusalsMax {
			return 0, io.EOF
		}
		return 0, r.err
	}

	n, err := r.from.Read(b)
	if err != io.EOF {
		r.err = err
	}
	return n, err
}

// Read lends a stream to use. It returns the error of the first read that has failed, or else the result of use.
func Read(from io.Reader, use func(io.Reader) error) error {
	r := &reader{from: from}
	err := use(r)
	return cmp.Or(r.err, err)
}

// ReadWhole is like Read, for a snapshot of a known size. It fails if the stream ends early. It also reads what use has
// left, because a storage may report corruption only at the end.
func ReadWhole(from io.Reader, size uint64, use func(io.Reader) error) error {
	return Read(&sized{from: from, size: size}, func(r io.Reader) error {
		if err := use(r); err != nil {
			return err
		}
		_, _ = io.Copy(io.Discard, r) // Read reports the error
		return nil
	})
}

// sized turns an early end into an error.
type sized struct {
	from        io.Reader
	size, count uint64
}

// Read implements io.Reader.
func (s *sized) Read(b []byte) (int, error) {
	n, err := s.from.Read(b)
	s.count += uint64(n)
	if err == io.EOF && s.count < s.size {
		return n, fmt.Errorf("the snapshot ends after %d of its %d bytes", s.count, s.size)
	}
	return n, err
}
