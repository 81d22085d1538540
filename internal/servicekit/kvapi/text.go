package kvapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"unicode/utf8"
)

// Text is kv.Text. It is defined here, so that the error response of every program can have a field of this type.
type Text []byte

var base64Prefix = []byte("base64:")

// MarshalText implements encoding.TextMarshaler.
func (t Text) MarshalText() ([]byte, error) {
	if t.isPlain() {
		return t, nil
	}
	return base64.StdEncoding.AppendEncode(bytes.Clone(base64Prefix), t), nil
}

func (t Text) isPlain() bool { return utf8.Valid(t) && !bytes.HasPrefix(t, base64Prefix) }

// Pieces yields the result of MarshalText in pieces of valid UTF-8. Each covers up to size bytes of t, which must be at
// least utf8.UTFMax.
func (t Text) Pieces(size int) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !t.isPlain() {
			prefix := string(base64Prefix)
			for piece := range slices.Chunk(t, size/3*3) { // base64 pads any other length
				if !yield(prefix + base64.StdEncoding.EncodeToString(piece)) {
					return
				}
				prefix = ""
			}
			return
		}

		for rest := t; len(rest) > 0; {
			n := min(size, len(rest))
			for n < len(rest) && !utf8.RuneStart(rest[n]) {
				n--
			}
			if !yield(string(rest[:n])) {
				return
			}
			rest = rest[n:]
		}
	}
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Text) UnmarshalText(b []byte) (err error) {
	if code, ok := bytes.CutPrefix(b, base64Prefix); ok {
		*t, err = base64.StdEncoding.AppendDecode(nil, code)
		if err != nil {
			// A JSON decoder adds the path of the field to errors of this type only.
			return &json.UnmarshalTypeError{Value: "invalid base64", Type: reflect.TypeFor[Text]()}
		}
		return nil
	}
	*t = bytes.Clone(b)
	return nil
}
