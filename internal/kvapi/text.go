package kvapi

import (
	"bytes"
	"encoding/base64"
	"unicode/utf8"
)

// Text is kv.Text. It is defined here, so that the error response of every program can have a field of this type.
type Text []byte

var base64Prefix = []byte("base64:")

// MarshalText implements encoding.TextMarshaler.
func (t Text) MarshalText() ([]byte, error) {
	if utf8.Valid(t) && !bytes.HasPrefix(t, base64Prefix) {
		return t, nil
	}
	return base64.StdEncoding.AppendEncode(bytes.Clone(base64Prefix), t), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Text) UnmarshalText(b []byte) (err error) {
	if code, ok := bytes.CutPrefix(b, base64Prefix); ok {
		*t, err = base64.StdEncoding.AppendDecode(nil, code)
		return err
	}
	*t = bytes.Clone(b)
	return nil
}
