package values

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// CheckText returns an error if the releases disagree on what text means for a value of type t, or if a promoted
// Unmarshal method skips data in it. This release must have decoded the text.
func CheckText(text []byte, t reflect.Type) error {
	if !needsCheck(t) {
		return nil
	}
	w := walker{json.NewDecoder(bytes.NewReader(text)), text}
	w.in.UseNumber()
	return w.value(t)
}

// needsCheck reports whether CheckText can refuse any text for a type.
var needsCheck = Cached(func(t reflect.Type) bool {
	return slices.ContainsFunc(typesIn(t, DecodesItself), func(part Member) bool {
		quoted := slices.ContainsFunc(Members(part.Type), func(m Member) bool { return quotedCheck(&m) != nil })
		return quoted || timeCheck(part.Type) != nil || keyCheck(part.Type) != nil || len(undecodedMembers(part.Type)) > 0
	})
})

// A stringCheck is given the content of a string, and whether that was written with escapes.
type stringCheck func(content string, escaped bool) error

// timeCheck returns a check that refuses the times which only Go 1.27 accepts, or nil for another type.
func timeCheck(t reflect.Type) stringCheck {
	if t != reflect.TypeFor[time.Time]() {
		return nil
	}
	return func(content string, escaped bool) error {
		if escaped {
			return fmt.Errorf("write the time %.64q without escapes", content)
		}
		return nil
	}
}

// keyCheck returns the check of a map's keys, or nil.
func keyCheck(t reflect.Type) stringCheck {
	switch {
	case t.Kind() != reflect.Map || DecodesItself(t):
		return nil
	case isInteger(t.Key()) && !implements[encoding.TextUnmarshaler](t.Key()):
		return checkIntegerKey
	}
	return timeCheck(t.Key())
}

// checkIntegerKey refuses what Go 1.27 takes for zero.
func checkIntegerKey(content string, _ bool) error {
	if content == "null" {
		return errors.New(`the key "null" is not an integer`)
	}
	return nil
}

// quotedCheck returns the check of a field with the option "string", or nil.
func quotedCheck(m *Member) stringCheck {
	t := dereference(m.Type)
	var valid func(content string) bool
	switch {
	case !slices.Contains(m.options, "string"):
		return nil
	case t == reflect.TypeFor[json.Number]():
		valid = func(content string) bool {
			return startsNumber(content) && json.Valid([]byte(content)) && strings.TrimSpace(content) == content
		}
	case DecodesItself(t):
		return nil
	case t.Kind() == reflect.Bool:
		valid = func(content string) bool { return content == "true" || content == "false" }
	case t.Kind() == reflect.String:
		valid = func(content string) bool {
			return content != "null" && json.Valid([]byte(content)) && checkSurrogates([]byte(content)) == nil
		}
	case isNumber(t):
		valid = startsNumber
	default:
		return nil
	}
	return func(content string, escaped bool) error {
		if valid(content) || (content == "null" && !escaped && t != reflect.TypeFor[json.Number]()) {
			return nil
		}
		return fmt.Errorf("the string %.64q does not contain a valid %s", content, t)
	}
}

// startsNumber is the test that Go 1.26 applies before it parses a quoted number. Go 1.27 also accepts "+1" and "NaN".
func startsNumber(content string) bool {
	return content != "" && (content[0] == '-' || ('0' <= content[0] && content[0] <= '9'))
}

// A walker applies the checks of a type to a text.
type walker struct {
	in   *json.Decoder
	text []byte
}

// token reads a token, and applies check to it if it is a string.
func (w *walker) token(check stringCheck) (json.Token, error) {
	start := w.in.InputOffset()
	token, err := w.in.Token()
	if content, ok := token.(string); ok && check != nil {
		err = check(content, bytes.IndexByte(w.text[start:w.in.InputOffset()], '\\') >= 0)
	}
	return token, err
}

// value reads a value that is decoded into a t.
func (w *walker) value(t reflect.Type) error {
	if !needsCheck(t) {
		return w.skip()
	}
	t = dereference(t)
	open, err := w.token(timeCheck(t))
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}

	for err == nil && w.in.More() {
		var key json.Token
		if open == json.Delim('{') {
			key, err = w.token(keyCheck(t))
		}
		name, _ := key.(string)
		err = cmp.Or(err, w.part(t, name))
	}
	if err == nil {
		_, err = w.in.Token()
	}
	return err
}

func (w *walker) skip() error { return w.in.Decode(new(json.RawMessage)) }

// part reads an element of a t, or its member with a name.
func (w *walker) part(t reflect.Type, name string) error {
	m := memberNamed(Members(t), name)
	switch {
	case m != nil && isUndecoded(t, m):
		skipped := reflect.New(m.Type)
		if w.in.Decode(skipped.Interface()) != nil || !skipped.Elem().IsZero() {
			return skipError(t, m)
		}
		return nil
	case DecodesItself(t) || (m == nil && t.Kind() == reflect.Struct):
		return w.skip()
	case m == nil:
		return w.value(t.Elem())
	case quotedCheck(m) != nil:
		_, err := w.token(quotedCheck(m))
		return err
	}
	return w.value(m.Type)
}
