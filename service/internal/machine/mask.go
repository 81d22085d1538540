package machine

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// probesMax bounds the calls of a marshaller for one value.
const probesMax = 16

// isMasked reports whether v is a string or bytes, or a struct of only that, and its marshaller ignores most of its
// letters and digits. A marshaller that normalizes a value, which an argument may do, does not. v must have an address.
func isMasked(v reflect.Value) bool {
	var content []byte
	switch inner := unwrap(v); {
	case inner.Kind() == reflect.String:
		content = []byte(inner.String())
	case inner.Kind() == reflect.Slice && inner.Type().Elem().Kind() == reflect.Uint8:
		content = inner.Bytes()
	default:
		return false
	}

	text, err := marshalAs(v.Type(), content)
	back := reflect.New(v.Type())
	if err != nil || json.Unmarshal(text, back.Interface()) != nil || reflect.DeepEqual(back.Interface(), v.Addr().Interface()) {
		return false
	}

	probes := 0
	ignored := 0
	for i := 0; i < len(content); i += 1 + len(content)/probesMax {
		if neighbor(content[i]) == content[i] {
			continue
		}
		changed := bytes.Clone(content)
		changed[i] = neighbor(content[i])
		probes++
		other, err := marshalAs(v.Type(), changed)
		if err == nil && bytes.Equal(other, text) {
			ignored++
		}
	}
	return 2*ignored > probes
}

// neighbor returns another letter for a letter, another digit for a digit, and ASCII punctuation as it is.
func neighbor(c byte) byte {
	switch {
	case c == 'a' || c == 'A' || c == '0':
		return c + 1
	case 'a' < c && c <= 'z' || 'A' < c && c <= 'Z' || '0' < c && c <= '9' || c > 0x80:
		return c - 1
	}
	return c
}

// unwrap returns the value within structs that have a single field.
func unwrap(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Struct && v.NumField() == 1 {
		v = open(v.Field(0))
	}
	return v
}

// marshalAs returns the JSON of the t that has this content.
func marshalAs(t reflect.Type, content []byte) (_ []byte, err error) {
	defer survive(&err)
	v := reflect.New(t)
	inner := unwrap(v.Elem())
	if inner.Kind() == reflect.String {
		inner.SetString(string(content))
	} else {
		inner.SetBytes(content)
	}
	return stablejson.Marshal(v.Interface(), false)
}
