package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
)

// NewReader is Decode for a stream. It reads the start of in at once.
func NewReader(in io.Reader) (io.Reader, error) {
	const utf8Mark = "\ufeff"
	text := bufio.NewReader(in)
	head, err := text.Peek(len(utf8Mark))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}

	if order := utf16Order(head); order != nil {
		_, err = text.Discard(2)
		return &utf16Reader{in: text, order: order}, err
	}
	if string(head) == utf8Mark {
		_, err = text.Discard(len(head))
		return text, err
	}
	return text, nil
}

// utf16Reader converts UTF-16 to UTF-8.
type utf16Reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder
	decoded bytes.Buffer
	err     error // follows decoded
}

// Read implements io.Reader.
func (r *utf16Reader) Read(b []byte) (int, error) {
	for r.err == nil && r.decoded.Len() < len(b) {
		r.err = r.decodeRune()
	}
	if r.decoded.Len() == 0 {
		return 0, r.err
	}
	return r.decoded.Read(b)
}

func (r *utf16Reader) decodeRune() error {
	units, err := r.in.Peek(4)
	switch {
	case len(units) == 0, err != nil && !errors.Is(err, io.EOF):
		return err
	case len(units) == 1:
		return errors.New("the text ends within a character of UTF-16")
	}

	c := rune(r.order.Uint16(units))
	size := 2
	if len(units) == 4 {
		if pair := utf16.DecodeRune(c, rune(r.order.Uint16(units[2:]))); utf16.RuneLen(pair) == 2 {
			c = pair
			size = 4
		}
	}
	r.decoded.WriteRune(c)
	_, err = r.in.Discard(size)
	return err
}
