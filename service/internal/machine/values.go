package machine

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// Arguments and results are JSON, which can change a value without an error. Their senders therefore read them back.

// MarshalArgument returns the JSON of *v, or an error that names the field that would arrive changed.
func MarshalArgument[T any](v *T) ([]byte, error) {
	text, changed, err := marshalValue(v, false)
	return text, errors.Join(err, changed)
}

// MarshalResult returns the JSON of *v. It is too late to refuse a command, so if JSON changes the result, its exact
// encoding follows as white space. That is empty if there is none.
func MarshalResult[T any](v *T) ([]byte, error) {
	text, changed, err := marshalValue(v, true)
	if err != nil || changed == nil {
		return text, err
	}
	encoding, _ := exact.Encode(v)
	if exact.Check[T]() != nil || len(text)+len(blankMark)+4*len(encoding) > BytesMax {
		encoding = nil
	}
	return appendBlank(text, encoding), nil
}

// MarshalEvent returns the JSON of *v on one line, or an error that names the field that would arrive changed.
func MarshalEvent[T any](v *T) ([]byte, error) {
	text, changed, err := marshalValue(v, true)
	if errors.Is(changed, errSpaces) {
		changed = nil
	}
	return plainResult(text), errors.Join(err, changed)
}

// UnmarshalResult is the inverse of MarshalResult.
func UnmarshalResult[T any](data []byte, v *T) error {
	text, encoding, changed := cutBlank(data)
	if changed && len(encoding) == 0 {
		return errors.New("JSON would change it, for example because a string is not valid UTF-8")
	}
	if len(text) == 0 || changed && exact.Decode(encoding, v) == nil {
		return nil
	}
	*v = *new(T) // the client has another type than the replica
	return json.Unmarshal(text, v)
}

// plainResult returns a result of MarshalResult as commit 3456f39 writes it.
func plainResult(data []byte) []byte {
	var b bytes.Buffer
	if !bytes.ContainsAny(data, blankDigits) || json.Compact(&b, data) != nil {
		return data
	}
	return b.Bytes()
}

var errSpaces = errors.New("has a json.RawMessage that would lose its spaces")

func marshalValue[T any](v *T, result bool) (text []byte, changed, err error) {
	defer survive(&err)
	if text, err = stablejson.Marshal(v, false); err != nil || isSimple(reflect.TypeFor[T]()) && !bytes.Contains(text, []byte(`\ufffd`)) {
		return text, nil, err
	}
	compare := func() (c comparison) {
		back := new(T)
		if c.result = result; json.Unmarshal(text, back) == nil { // otherwise the receiver reports it
			c.compare(reflect.ValueOf(v).Elem(), reflect.ValueOf(back).Elem())
		}
		return c
	}
	c := compare()
	if len(c.spelling) > 0 && c.why == "" { // encoding/json removes the spaces from a json.RawMessage
		compact := text
		slices.SortFunc(c.spelling, func(a, b [2]string) int { return cmp.Or(len(b[0])-len(a[0]), slices.Compare(a[:], b[:])) })
		var pairs []string // in an order that does not depend on that of a map
		for _, pair := range c.spelling {
			pairs = append(pairs, pair[:]...)
		}
		text = []byte(strings.NewReplacer(pairs...).Replace(string(text)))
		if c = compare(); c.why != "" || len(c.spelling) > 0 || !json.Valid(text) {
			return compact, fmt.Errorf("%s %w", reflect.TypeFor[T](), errSpaces), nil
		}
	}
	if c.why != "" {
		changed = fmt.Errorf("%s%s %s in JSON", reflect.TypeFor[T](), c.path, c.why)
	}
	return text, changed, nil
}

var simpleTypes sync.Map // of bool, by reflect.Type

// isSimple reports whether JSON keeps all values of a type, except for strings that are not valid UTF-8.
func isSimple(t reflect.Type) bool {
	if known, ok := simpleTypes.Load(t); ok {
		return known.(bool)
	}
	simple := isSimpleWithin(t, 8)
	simpleTypes.Store(t, simple)
	return simple
}

func isSimpleWithin(t reflect.Type, depth int) bool {
	if depth == 0 || reflect.PointerTo(t).NumMethod() > 0 && (marshals(t, true) || exact.HasMethods(t)) {
		return false
	}
	switch t.Kind() {
	case reflect.Interface:
		return false
	case reflect.Pointer:
		k := t.Elem().Kind()
		return k != reflect.Pointer && k != reflect.Map && k != reflect.Slice && isSimpleWithin(t.Elem(), depth-1)
	case reflect.Slice, reflect.Array:
		return isSimpleWithin(t.Elem(), depth-1)
	case reflect.Map:
		return isSimpleWithin(t.Key(), depth-1) && isSimpleWithin(t.Elem(), depth-1)
	case reflect.Struct:
		for _, f := range fieldsOf(t) {
			info := t.Field(f.index)
			if info.Anonymous || !info.IsExported() || f.optional && info.Type.Kind() >= reflect.Float32 && info.Type.Kind() != reflect.String ||
				!isSimpleWithin(info.Type, depth-1) {
				return false
			}
		}
	}
	return true
}

// CheckArgument returns an error if the JSON text, which has been decoded into *v, has not arrived as it was meant, or
// cannot be written again.
func CheckArgument[T any](text []byte, v *T) error {
	if !utf8.Valid(text) {
		return errors.New("it is not valid UTF-8")
	}
	for rest := text; ; {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 {
			break
		}
		if r := escapedRune(rest[i:]); !utf16.IsSurrogate(r) {
			rest = rest[i+2:]
		} else if utf16.DecodeRune(r, escapedRune(rest[i+6:])) != utf8.RuneError {
			rest = rest[i+12:]
		} else {
			return fmt.Errorf("%s is half of a surrogate pair", rest[i:i+6])
		}
	}
	if isSimple(reflect.TypeFor[T]()) {
		return nil
	}
	var err error
	func() {
		defer survive(&err)
		_, err = stablejson.Marshal(v, false)
	}()
	// Other types may be meant only to be read.
	if err != nil && strings.Contains(err.Error(), "Time.Marshal") {
		return err
	}
	return nil
}

// escapedRune returns the value of the \uXXXX at the start of text, or zero.
func escapedRune(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	r, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(r)
}
