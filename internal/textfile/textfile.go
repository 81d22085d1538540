// Package textfile reads the files that people type. It undoes the encodings in which editors and shells save text.
package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
)

// Read returns the decoded content of a file. It refuses one of more than kibMax KiB without reading the rest.
func Read(name string, kibMax int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, int64(kibMax)<<10+1))
	if len(text) > kibMax<<10 {
		return nil, fmt.Errorf("%s is larger than the limit of %d KiB; is it the right file?", name, kibMax)
	}
	return Decode(text), err
}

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
