// Package values has all that a service does with JSON: it encodes and checks arguments, results and events, and makes
// replicas agree on the text whichever Go release has built them. It calls the methods of a user's type only to encode
// or decode a value that the program or a client has made.
//
// Go 1.27 has a new implementation of encoding/json, which differs from that of Go 1.26 in some details. Go 1.26 is the
// reference: Marshal returns its bytes, CheckText refuses the inputs that the two decode differently, and CheckType
// refuses the types to which the new one gives another meaning.
package values

import (
	"bytes"
	"encoding/json"
)

// Marshal is json.Marshal. It escapes <, > and & only if escapeHTML is set.
func Marshal(v any, escapeHTML bool) ([]byte, error) {
	var b bytes.Buffer
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(escapeHTML)
	if err := out.Encode(v); err != nil {
		return nil, referenceError(err, v)
	}
	return referenceText(bytes.TrimSuffix(b.Bytes(), []byte("\n")), v, escapeHTML), nil
}

// UnmarshalStrictly is json.Unmarshal, but refuses unknown fields.
func UnmarshalStrictly(text []byte, v Pointer) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	return in.Decode(v)
}
