// Package strictjson decodes JSON that people write: nothing is silently ignored, and an error says where the mistake
// is and what was expected.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/seaworthy-raft/seaworthy/internal/textfile"
)

// Unmarshal is json.Unmarshal, but accepts a byte order mark, and refuses unknown fields, repeated fields and invalid
// UTF-8. encoding/json would let a second "if" replace the first, and so drop conditions.
func Unmarshal[T any](text []byte, into *T) error {
	text = textfile.Decode(text)
	for at, valid := 0, utf8.Valid(text); !valid; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return errorAt(text, at, errors.New("this is not UTF-8; save the text in that encoding"))
		}
		at += size
	}
	if !json.Valid(text) {
		return syntaxError(text)
	}
	if err := decode(text, into); err != nil {
		return valueError(text, err, decode[T])
	}
	return checkRepeats(text)
}

// Peek is like Unmarshal, but ignores the fields that T does not have. It serves to read a version first.
func Peek[T any](text []byte, into *T) error {
	if text = textfile.Decode(text); !json.Valid(text) {
		return syntaxError(text)
	}
	lenient := func(text []byte, into *T) error { return json.Unmarshal(text, into) }
	if err := lenient(text, into); err != nil {
		return valueError(text, err, lenient)
	}
	return nil
}

func decode[T any](text []byte, into *T) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	return in.Decode(into)
}

// checkRepeats returns an error if an object of well-formed JSON has a field twice.
func checkRepeats(text []byte) error {
	var seen []map[string]bool // by depth
	for s := (scanner{text: text}); s.next(); {
		depth := len(s.open) - 1
		if depth >= 0 && !s.open[depth].used { // the value is an opening bracket
			seen = append(seen[:depth], nil)
			depth--
		}
		if depth < 0 || s.open[depth].name == nil {
			continue
		}
		name := s.open[depth].member()
		folded := strings.ToLower(strings.ToUpper(name)) // encoding/json ignores case
		if seen[depth][folded] {
			return errorAt(text, s.open[depth].nameEnd, fmt.Errorf("the field %q appears twice", name))
		}
		if seen[depth] == nil {
			seen[depth] = map[string]bool{}
		}
		seen[depth][folded] = true
	}
	return nil
}
