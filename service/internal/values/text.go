package values

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// CheckText returns an error if the releases disagree on what text means for a value of type t. This release must have
// decoded the text. No encoder of encoding/json writes such a text.
func CheckText(text []byte, t reflect.Type) error {
	s := shapeFor(t)
	if s == nil {
		return nil
	}
	w := walker{json.NewDecoder(bytes.NewReader(text)), text}
	w.in.UseNumber()
	return w.value(s)
}

var shapeFor = Cached(rootShape)

// A shape says where the JSON of a type has strings that need a check. Nothing in a nil shape does.
type shape struct {
	check    stringCheck // of the value itself
	checkKey stringCheck // of a map's keys
	elem     *shape      // of an array's or a map's values
	members  []member    // of a struct
}

type member struct {
	key   string
	shape *shape
}

// A stringCheck is given the content of a string, and whether that was written with escapes.
type stringCheck func(content string, escaped bool) error

// rootShape returns nil if no part of t needs a check.
func rootShape(t reflect.Type) *shape {
	b := builder{shapes: map[reflect.Type]*shape{}}
	if s := b.shapeOf(t); b.checks {
		return s
	}
	return nil
}

type builder struct {
	shapes map[reflect.Type]*shape
	checks bool
}

func (b *builder) use(check stringCheck) stringCheck {
	b.checks = true
	return check
}

func (b *builder) shapeOf(t reflect.Type) *shape {
	t = dereference(t)
	s := b.shapes[t]
	if s != nil {
		return s
	}
	s = new(shape)
	b.shapes[t] = s
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		s.check = b.use(checkTime)
	case DecodesItself(t):
	case k == reflect.Slice || k == reflect.Array:
		s.elem = b.shapeOf(t.Elem())
	case k == reflect.Map:
		if s.elem = b.shapeOf(t.Elem()); t.Key() == reflect.TypeFor[time.Time]() {
			s.checkKey = b.use(checkTime)
		} else if isInteger(t.Key()) && !implements[encoding.TextUnmarshaler](t.Key()) {
			s.checkKey = b.use(checkIntegerKey)
		}
	case k == reflect.Struct:
		for _, f := range Members(t) {
			m := member{f.Name, b.shapeOf(f.Type)}
			if check := quotedCheck(dereference(f.Type)); check != nil && slices.Contains(f.options, "string") {
				m.shape = &shape{check: b.use(check)}
			}
			s.members = append(s.members, m)
		}
	}
	return s
}

// checkTime refuses what only Go 1.27 accepts.
func checkTime(content string, escaped bool) error {
	if escaped {
		return fmt.Errorf("write the time %.64q without escapes", content)
	}
	return nil
}

// checkIntegerKey refuses what Go 1.27 takes for zero.
func checkIntegerKey(content string, _ bool) error {
	if content == "null" {
		return errors.New(`the key "null" is not an integer`)
	}
	return nil
}

// quotedCheck returns the check of a field with the option "string", or nil.
func quotedCheck(t reflect.Type) stringCheck {
	var valid func(content string) bool
	switch {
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
		if valid(content) || content == "null" && !escaped && t != reflect.TypeFor[json.Number]() {
			return nil
		}
		return fmt.Errorf("the string %.64q does not contain a valid %s", content, t)
	}
}

// startsNumber is the test that Go 1.26 applies before it parses a quoted number. Go 1.27 also accepts "+1" and "NaN".
func startsNumber(content string) bool {
	return content != "" && (content[0] == '-' || '0' <= content[0] && content[0] <= '9')
}

// A walker applies the checks of a shape to a text.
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

func (w *walker) value(s *shape) error {
	if s == nil {
		return w.in.Decode(new(json.RawMessage))
	}
	open, err := w.token(s.check)
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}
	for w.in.More() {
		inner := s.elem
		if open == json.Delim('{') {
			key, err := w.token(s.checkKey)
			if err != nil {
				return err
			}
			if name, _ := key.(string); s.members != nil {
				inner = s.member(name)
			}
		}
		if err := w.value(inner); err != nil {
			return err
		}
	}
	_, err = w.in.Token()
	return err
}

// member returns the shape of the field that encoding/json chooses for a key.
func (s *shape) member(key string) *shape {
	i := slices.IndexFunc(s.members, func(m member) bool { return m.key == key })
	if i < 0 {
		i = slices.IndexFunc(s.members, func(m member) bool { return strings.EqualFold(m.key, key) })
	}
	if i < 0 {
		return nil
	}
	return s.members[i].shape
}
