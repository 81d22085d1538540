package values

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// It is too late to refuse a command whose result JSON changes. In a reply, such a result is
//
//	JSON 0x00 corrections
//
// where corrections is a JSON array. docs/reference/formats.md describes them, and how clients ask for them.
const correctionsMark = "\x00"

// correction replaces one part of a decoded result. With neither JSON nor Bytes, the part cannot be sent.
type correction struct {
	// Path has a slash before each step, which is percent-encoded: a field's name, an index, a key, or pointerStep.
	Path string          `json:"path"`
	JSON json.RawMessage `json:"json,omitempty"`
	// Bytes are those of a string or a json.RawMessage, a time in timeFormat, the GobEncode of a big.Float, or
	// the MarshalText of another type.
	Bytes []byte `json:"bytes,omitempty"`
}

const (
	pointerStep = "-"
	timeFormat  = "%d %d %d" // Unix seconds, nanoseconds, and the offset in seconds
)

// CutResult separates the JSON of a result from its corrections, if it has some. It drops the white space in which
// v0.3.0 appended the value, including what marshallers had omitted. Sessions and older leaders still have such replies.
func CutResult(result []byte) (text, corrections []byte) {
	text, corrections, _ = bytes.Cut(result, []byte(correctionsMark))
	return bytes.TrimRight(text, Blanks), corrections
}

// JoinResult is the inverse of CutResult.
func JoinResult(text, corrections []byte) []byte {
	if len(corrections) == 0 {
		return text
	}
	return slices.Concat(text, []byte(correctionsMark), corrections)
}

// encodeCorrections returns corrections in an order that does not depend on that of a map. If they exceed bytesMax, it
// says only that the result cannot be sent.
func encodeCorrections(corrections []correction, bytesMax int) []byte {
	// A part comes before the parts within it, because its path is a prefix of theirs.
	slices.SortStableFunc(corrections, func(a, b correction) int { return strings.Compare(a.Path, b.Path) })
	text, err := Marshal(corrections, false)
	if err != nil || len(text) > bytesMax {
		return []byte(`[{"path":""}]`)
	}
	return text
}

var errUncorrectable = errors.New("JSON would change it, for example because a long string is not valid UTF-8")

// applyCorrections corrects a decoded result.
func applyCorrections(text []byte, result reflect.Value) (err error) {
	defer Survive(&err)
	var corrections []correction
	if err := json.Unmarshal(text, &corrections); err != nil {
		return err
	}

	for _, c := range corrections {
		steps := strings.Split(c.Path, "/")[1:]
		if len(steps) > 2*DepthMax {
			return errUncorrectable
		}
		if err := c.apply(result, steps); err != nil {
			return fmt.Errorf("at %.200q: %w", c.Path, err)
		}
	}
	return nil
}

// apply corrects the part of v to which steps lead. The client's type may differ from the replica's in its pointers,
// and may lack fields.
func (c *correction) apply(v reflect.Value, steps []string) error {
	if len(steps) == 0 && c.JSON != nil {
		v.SetZero()
		return json.Unmarshal(c.JSON, v.Addr().Interface())
	}

	switch v.Kind() {
	case reflect.Pointer:
		if len(steps) > 0 && steps[0] == pointerStep {
			steps = steps[1:]
		}
		return c.apply(allocated(v), steps)
	case reflect.Interface:
		if v.IsNil() {
			return errUncorrectable
		}
		content := Open(v.Elem())
		err := c.apply(content, steps)
		v.Set(content)
		return err
	}

	if len(steps) == 0 {
		return c.setBytes(v)
	}
	if steps[0] == pointerStep {
		return c.apply(v, steps[1:])
	}
	name, err := url.PathUnescape(steps[0])
	if err != nil {
		return err
	}
	return c.applyWithin(v, name, steps[1:])
}

// applyWithin is apply for the field, element or entry of v that has a name.
func (c *correction) applyWithin(v reflect.Value, name string, steps []string) error {
	switch v.Kind() {
	case reflect.Struct:
		m := memberNamed(membersOf(v.Type()), name)
		if m == nil {
			return nil
		}
		return c.apply(unsharedField(v, m.Index), steps)

	case reflect.Slice, reflect.Array:
		if v.Type() == reflect.TypeFor[json.RawMessage]() { // the client wants the JSON itself
			return nil
		}
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < v.Len() {
			return c.apply(v.Index(i), steps)
		}

	case reflect.Map:
		key, err := parseKey(name, v.Type().Key())
		if err != nil {
			return err
		}
		element := reflect.New(v.Type().Elem()).Elem()
		if present := v.MapIndex(key); present.IsValid() {
			element.Set(present)
		} else if c.JSON == nil {
			return errUncorrectable
		}
		err = c.apply(element, steps)
		v.SetMapIndex(key, element)
		return err
	}
	return errUncorrectable
}

func (c *correction) setBytes(v reflect.Value) (err error) {
	if c.Bytes == nil {
		return errUncorrectable
	}
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		var seconds, nanoseconds int64
		var offset int
		_, err = fmt.Sscanf(string(c.Bytes), timeFormat, &seconds, &nanoseconds, &offset)
		*p = time.Unix(seconds, nanoseconds).In(time.FixedZone("", offset))
	case *big.Float:
		v.SetZero() // GobDecode would keep the precision
		err = p.GobDecode(c.Bytes)
	case *json.RawMessage:
		if json.Valid(c.Bytes) {
			*p = c.Bytes
		}
	case encoding.TextUnmarshaler:
		err = p.UnmarshalText(c.Bytes)
	default:
		if v.Kind() != reflect.String {
			return errUncorrectable
		}
		v.SetString(string(c.Bytes))
	}
	return err
}

// allocated returns what a pointer points to, which it creates if necessary. It returns any other value as it is.
func allocated(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return reflect.Indirect(v)
}

// escapeStep encodes a name so that it differs from pointerStep.
func escapeStep(name string) string {
	if name == pointerStep {
		return "%2D"
	}
	return url.PathEscape(name)
}

func stepName(m *Member) string {
	if m.Ambiguous {
		return m.Path
	}
	return m.Name
}

func isPlainString(t reflect.Type) bool {
	return t.Kind() == reflect.String && !EncodesItself(t)
}

// keyName returns a map's key as its JSON has it, except that a plain string keeps its bytes.
func keyName(key reflect.Value) string {
	if isPlainString(key.Type()) {
		return key.String()
	}

	one := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	one.SetMapIndex(key, reflect.ValueOf(true))
	text, _ := Marshal(one.Interface(), false) // it has been encoded before
	var names map[string]bool
	_ = json.Unmarshal(text, &names)
	for name := range names {
		return name
	}
	return ""
}

// parseKey is the inverse of keyName.
func parseKey(name string, t reflect.Type) (reflect.Value, error) {
	if t.Kind() == reflect.String && !DecodesItself(t) {
		return reflect.ValueOf(name).Convert(t), nil
	}

	one := reflect.New(reflect.MapOf(t, reflect.TypeFor[bool]()))
	text, _ := Marshal(map[string]bool{name: true}, false) // it cannot fail
	if err := json.Unmarshal(text, one.Interface()); err != nil {
		return reflect.Value{}, err
	}
	return one.Elem().MapKeys()[0], nil
}
