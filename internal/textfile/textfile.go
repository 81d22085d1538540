// Package textfile undoes the encodings in which editors and shells save text.
package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// Decode returns text in UTF-8, without a byte order mark. It converts UTF-16 that begins with one, which is what
// Windows PowerShell writes for ">". Anything else is returned unchanged.
func Decode(text []byte) []byte {
	var order binary.ByteOrder
	switch even := len(text)%2 == 0; {
	case even && bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case even && bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(text, []byte("\ufeff"))
	}
	units := make([]uint16, 0, len(text)/2)
	for i := 2; i < len(text); i += 2 {
		units = append(units, order.Uint16(text[i:]))
	}
	return []byte(string(utf16.Decode(units)))
}
