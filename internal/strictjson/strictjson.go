// Package strictjson decodes requests in which nothing may be silently ignored.
package strictjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Unmarshal is json.Unmarshal, but refuses unknown fields, repeated fields and invalid UTF-8. encoding/json would let a
// second "if" replace the first, and so drop conditions.
func Unmarshal[T any](text []byte, into *T) error {
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	if err := in.Decode(into); err != nil {
		return err
	}
	if _, err := in.Token(); !errors.Is(err, io.EOF) || !utf8.Valid(text) {
		return errors.New("want one JSON object, in UTF-8")
	}
	return checkFields(json.NewDecoder(bytes.NewReader(text)))
}

// checkFields reads one value, which is known to be well formed.
func checkFields(in *json.Decoder) error {
	open, err := in.Token()
	if err != nil || open != json.Delim('{') && open != json.Delim('[') {
		return err
	}
	seen := map[string]bool{}
	for in.More() {
		if open == json.Delim('{') {
			token, _ := in.Token()
			name := strings.ToLower(strings.ToUpper(fmt.Sprint(token))) // encoding/json ignores case
			if seen[name] {
				return fmt.Errorf("the field %q appears twice", token)
			}
			seen[name] = true
		}
		if err := checkFields(in); err != nil {
			return err
		}
	}
	_, err = in.Token()
	return err
}
