package machine

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// Where a value is sent without its marshaller, this file decides whether that would reveal more than the marshaller
// does. It marshals variants of the value: a part is shown if the output tells it from its neighbors. In doubt, it is
// hidden.

// IsHidden reports whether v has a marshaller that keeps something back.
func IsHidden(v reflect.Value) bool {
	if !stablejson.EncodesItself(v.Type()) || exact.IsStandard(v.Type().PkgPath()) {
		return false
	}
	v = open(v)
	if back, ok := throughJSON(v); ok && reflect.DeepEqual(back.Interface(), v.Interface()) {
		return false
	}
	return !shows(v, marshalCopy, 0)
}

// writer returns the JSON of a whole in which part replaces the original part, or nil if the marshaller fails.
type writer func(part reflect.Value) []byte

// marshalCopy gives v an address, so that a marshaller with a pointer receiver is called too.
func marshalCopy(v reflect.Value) []byte {
	p := reflect.New(v.Type())
	p.Elem().Set(v)
	return marshalOrNil(p.Interface())
}

// withField returns the writer for a field of v.
func withField(v reflect.Value, i int, write writer) writer {
	return func(part reflect.Value) []byte {
		whole := shallowCopy(v)
		open(whole.Field(i)).Set(part)
		return write(whole)
	}
}

// These bound the variants of one value.
const (
	elementsMax   = 4
	shownDepthMax = 6
)

// shows reports whether the output of write has all that JSON would send of v.
func shows(v reflect.Value, write writer, depth int) bool {
	v = open(v)
	text := write(v)
	if text == nil || depth > shownDepthMax {
		return false
	}
	variant := func(change func(reflect.Value)) []byte {
		other := shallowCopy(v)
		change(other)
		return write(other)
	}

	switch k := v.Kind(); {
	case k == reflect.Bool:
		return !bytes.Equal(text, variant(func(v reflect.Value) { v.SetBool(!v.Bool()) }))
	case v.CanInt():
		return showsInteger(text, math.Abs(float64(v.Int())), func(step int64) []byte {
			return variant(func(v reflect.Value) { v.SetInt(v.Int() + step) })
		})
	case v.CanUint():
		return showsInteger(text, float64(v.Uint()), func(step int64) []byte {
			return variant(func(v reflect.Value) { v.SetUint(v.Uint() + uint64(step)) })
		})
	case v.CanFloat():
		digits := strconv.AppendFloat(nil, math.Abs(v.Float()), 'f', -1, v.Type().Bits())
		other := variant(func(v reflect.Value) { v.SetFloat(v.Float() + max(math.Abs(v.Float())/2, 1)) })
		return bytes.Contains(text, digits) && !bytes.Equal(text, other)
	case k == reflect.String:
		return showsContent(text, []byte(v.String()), func(content []byte) []byte {
			return variant(func(v reflect.Value) { v.SetString(string(content)) })
		})
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return showsContent(text, v.Bytes(), func(content []byte) []byte {
			return variant(func(v reflect.Value) { v.SetBytes(content) })
		})
	case v.Type() == reflect.TypeFor[time.Time]():
		later := reflect.ValueOf(v.Interface().(time.Time).Add(time.Second))
		return v.IsZero() || !bytes.Equal(text, write(later))
	}
	return showsParts(v, write, depth+1)
}

func showsParts(v reflect.Value, write writer, depth int) bool {
	within := func(part reflect.Value, set func(whole, part reflect.Value)) bool {
		return shows(part, func(part reflect.Value) []byte {
			whole := shallowCopy(v)
			set(whole, part)
			return write(whole)
		}, depth)
	}

	switch v.Kind() {
	case reflect.Interface:
		return v.IsNil() || within(v.Elem(), reflect.Value.Set)
	case reflect.Pointer:
		return v.IsNil() || within(v.Elem(), func(whole, part reflect.Value) { whole.Elem().Set(part) })
	case reflect.Slice, reflect.Array:
		return !slices.ContainsFunc(sample(v.Len(), elementsMax), func(i int) bool {
			return !within(v.Index(i), func(whole, part reflect.Value) { whole.Index(i).Set(part) })
		})
	case reflect.Struct:
		if stablejson.EncodesItself(v.Type()) && len(sentFields(v.Type())) < v.NumField() { // it may write private fields
			text := write(v)
			return v.IsZero() || bytes.Contains(text, marshalCopy(v)) && !bytes.Equal(text, write(reflect.Zero(v.Type())))
		}
		return !slices.ContainsFunc(sentFields(v.Type()), func(f reflect.StructField) bool {
			return !shows(v.Field(f.Index[0]), withField(v, f.Index[0], write), depth)
		})
	case reflect.Map:
		// A marshaller may pick by key, so no sample will do.
		return v.Len() == 0 || bytes.Contains(write(v), marshalCopy(v.Convert(reflect.MapOf(v.Type().Key(), v.Type().Elem()))))
	}
	return false
}

// sample returns up to count positions below length, among them the first and the last.
func sample(length, count int) (positions []int) {
	count = min(count, length)
	for i := range count {
		positions = append(positions, i*(length-1)/max(count-1, 1))
	}
	return positions
}

// showsInteger reports whether each digit of a number matters. add returns the output for a nearby number.
func showsInteger(text []byte, magnitude float64, add func(step int64) []byte) bool {
	// An enumeration may give one of its labels to all numbers that it does not know. The constant with that label is
	// then next to one that has a label of its own.
	const constantMax = 64
	for _, step := range []int64{1, -1} {
		next := add(step)
		if magnitude <= constantMax && next != nil && !bytes.Equal(next, text) && !bytes.Equal(next, add(2*step)) {
			return true
		}
	}

	// An enumeration may refuse its neighbors, but so may a long number with a check digit.
	const enumerationMax = 1 << 16
	for step := int64(1); step == 1 || step > 0 && float64(step) <= magnitude; step *= 10 {
		for _, other := range [][]byte{add(step), add(-step)} {
			if bytes.Equal(other, text) || other == nil && magnitude > enumerationMax {
				return false
			}
		}
	}
	return true
}

// showsContent reports whether text spells out content, perhaps in another case or in hexadecimal digits, or is the
// label of an enumeration. A mask ignores some of the content, and a hash changes everywhere.
func showsContent(text, content []byte, write func(content []byte) []byte) bool {
	if len(content) == 0 {
		return !bytes.Equal(text, write([]byte("a")))
	}

	spelled := len(text) >= len(content)
	var others [][]byte
	for _, i := range sample(len(content), probesMax) {
		changed, spellingMax := changeAt(content, i)
		other := write(changed)
		if bytes.Equal(other, text) {
			return false
		}
		spelled = spelled && other != nil && differingBytes(text, other) <= spellingMax
		others = append(others, other)
	}

	// A change may move the content within the output, as it does in a sorted list.
	escaped, _ := json.Marshal(string(content)) // a string cannot fail
	if bytes.Contains(text, escaped) || bytes.Contains(text, marshalOrNil(string(content))) {
		return true
	}

	// An enumeration has one answer for all names that it does not know, or repeats them.
	isName := strings.Trim(strings.ToLower(string(content)), "abcdefghijklmnopqrstuvwxyz_- ") == ""
	return spelled || isName && !slices.ContainsFunc(others, func(other []byte) bool {
		repeats := len(other) >= len(content) && differingBytes(other, strconv.AppendQuote(nil, string(content))) == 1
		return !repeats && (!bytes.Equal(other, others[0]) || !bytes.Equal(other, write([]byte("zzzz"))))
	})
}

// changeAt returns content with another character at byte i, and how much of an output that spells it out may change.
func changeAt(content []byte, i int) (changed []byte, spellingMax int) {
	changed = bytes.Clone(content)
	switch c := content[i]; {
	case c >= utf8.RuneSelf: // a change to the last byte of a character keeps it valid
		for i+1 < len(content) && !utf8.RuneStart(content[i+1]) {
			i++
		}
		changed[i] ^= 1
	case neighbor(c) != c:
		changed[i] = neighbor(c)
	default:
		changed[i] = 'x'
		return changed, len(`\u0026`)
	}
	return changed, len("%2F")
}

// differingBytes returns how much of the longer text lies between the common prefix and the common suffix.
func differingBytes(a, b []byte) int {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a = a[:len(a)-1]
		b = b[:len(b)-1]
	}
	return max(len(a), len(b))
}
