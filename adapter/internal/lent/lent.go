// Package lent remembers the errors of the readers that the adapters lend to a state machine.
package lent

import (
	"cmp"
	"io"
)

// Read lends a stream to use. It returns the error of the first read that has failed, which use may have taken for the
// end, or else the result of use.
func Read(from io.Reader, use func(io.Reader) error) error {
	r := &reader{from: from}
	err := use(r)
	return cmp.Or(r.err, err)
}

type reader struct {
	from io.Reader
	err  error
}

// Read implements io.Reader.
func (r *reader) Read(b []byte) (int, error) {
	n, err := r.from.Read(b)
	if r.err == nil && err != io.EOF {
		r.err = err
	}
	return n, err
}
