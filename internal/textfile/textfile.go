// Package textfile reads the files that people type. It undoes the encodings in which editors and shells save text.
package textfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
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

const (
	// objectHeadBytes is how much of a large file ReadObject inspects before it reads the rest.
	objectHeadBytes = 1 << 20
	// objectBytesMax is far above the size of a recorded run, the largest kind of object.
	objectBytesMax = 512 << 20
)

// ReadObject is Read for a file that should hold one JSON object, which may be large. It refuses a large file of another
// kind without reading all of it. A small file is always returned, because its parser has the better errors.
func ReadObject(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	head, err := io.ReadAll(io.LimitReader(f, objectHeadBytes))
	if err != nil || len(head) < objectHeadBytes {
		return Decode(head), err
	}
	if !beginsObject(Decode(head)) {
		return nil, fmt.Errorf("%s does not hold one valid JSON object; is it the right file?", name)
	}

	tooLarge := fmt.Errorf("%s is larger than the limit of %d MiB; is it the right file?", name, objectBytesMax>>20)
	if info, err := f.Stat(); err == nil && info.Size() > objectBytesMax {
		return nil, tooLarge
	}
	text, err := io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(head), f), objectBytesMax+1))
	if len(text) > objectBytesMax { // a pipe has no size
		return nil, tooLarge
	}
	return Decode(text), err
}

// beginsObject reports whether head is one JSON object, or the start of one.
func beginsObject(head []byte) bool {
	if !bytes.HasPrefix(bytes.TrimSpace(head), []byte("{")) {
		return false
	}
	err := json.NewDecoder(bytes.NewReader(head)).Decode(new(json.RawMessage))
	return errors.Is(err, io.ErrUnexpectedEOF) || json.Valid(head)
}

// Decode returns text in UTF-8, without a byte order mark. It converts UTF-16 that begins with one, which is what
// Windows PowerShell writes for ">". Anything else is returned unchanged.
func Decode(text []byte) []byte {
	order := utf16Order(text)
	if order == nil || len(text)%2 != 0 {
		return bytes.TrimPrefix(text, []byte("\ufeff"))
	}

	// utf16.Decode would need six more bytes for each character. Most text is ASCII, which takes half the space in UTF-8.
	decoded := make([]byte, 0, len(text)/2)
	for rest := text[2:]; len(rest) > 0; {
		r := rune(order.Uint16(rest))
		rest = rest[2:]
		if len(rest) > 0 {
			if pair := utf16.DecodeRune(r, rune(order.Uint16(rest))); pair != utf8.RuneError {
				r = pair
				rest = rest[2:]
			}
		}
		decoded = utf8.AppendRune(decoded, r) // half a pair becomes U+FFFD
	}
	return decoded
}

// utf16Order returns the order that the byte order mark of UTF-16 at the start of text gives, or nil if there is none.
func utf16Order(text []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		return binary.BigEndian
	}
	return nil
}
