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
		return valueError[T](text, err)
	}
	return walk(text, func(f field) error {
		if f.repeated {
			return errorAt(text, f.end, fmt.Errorf("the field %q appears twice", f.name))
		}
		return nil
	})
}

// Peek is like Unmarshal, but ignores the fields that T does not have. It serves to read a version first.
func Peek[T any](text []byte, into *T) error {
	if text = textfile.Decode(text); !json.Valid(text) {
		return syntaxError(text)
	}
	if err := json.Unmarshal(text, into); err != nil {
		return valueError[T](text, err)
	}
	return nil
}

func decode[T any](text []byte, into *T) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	return in.Decode(into)
}

// field is the name of a member of an object.
type field struct {
	name     string
	end      int  // the offset of its closing quote
	repeated bool // within its object
}

// walk visits the fields of well-formed JSON in order, until visit returns an error.
func walk(text []byte, visit func(field) error) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	return walkValue(in, visit)
}

func walkValue(in *json.Decoder, visit func(field) error) error {
	open, err := in.Token()
	if err != nil || open != json.Delim('{') && open != json.Delim('[') {
		return err
	}
	seen := map[string]bool{}
	for in.More() {
		if open == json.Delim('{') {
			token, _ := in.Token()
			name := fmt.Sprint(token)
			folded := strings.ToLower(strings.ToUpper(name)) // encoding/json ignores case
			if err := visit(field{name, int(in.InputOffset()) - 1, seen[folded]}); err != nil {
				return err
			}
			seen[folded] = true
		}
		if err := walkValue(in, visit); err != nil {
			return err
		}
	}
	_, err = in.Token()
	return err
}
