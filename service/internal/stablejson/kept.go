package stablejson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Types do not show what an Unmarshal method skips, so this file asks the method. A scalar in a JSON text is kept if it
// comes back when the decoded value is encoded again, or else if changing it changes the outcome. The second test lets
// a method rename, move or reformat data.

// Outcome is what a build makes of a JSON text.
type Outcome struct {
	Value any    // compared with reflect.DeepEqual
	Text  []byte // the JSON of Value, or nil if it has none
}

// Reader decodes a JSON text into a new value, and encodes that again. It must not panic.
type Reader func(text []byte) (Outcome, error)

// Standard says when a scalar counts as kept.
type Standard uint8

const (
	// InValue requires the decoded value to depend on it.
	InValue Standard = iota
	// InText requires the value's JSON to depend on it, because only that is stored again.
	InText
	// InPlace is like InText, but also accepts any other value at its place.
	InPlace
)

// Filler lists what a type writes without holding data for it.
type Filler struct {
	// Zeros has the strings that stand for zero values, such as "0s".
	Zeros []string `json:"zeros,omitempty"`
	// Derived has the names of members that are written, but not read.
	Derived []string `json:"derived,omitempty"`
}

// A check decodes up to probeBytesFree. After that it examines each path only once, and ends when it has decoded the
// text as often again as rereadsMax allows. A command waits for InValue.
const probeBytesFree = 256 << 10

var rereadsMax = [...]int{InValue: 8, InText: 64, InPlace: 64}

// CheckKept returns an error that names a part of text whose data read skips, rounds or cuts. It never quotes a value.
// Empty values and filler are not data. If read fails on text itself, CheckKept returns nil.
func CheckKept(text []byte, read Reader, standard Standard, filler Filler) error {
	original, err := read(text)
	if err != nil || bytes.Equal(original.Text, text) || original.Text == nil && standard != InValue {
		return nil
	}

	p := prober{text: text, read: read, standard: standard, original: original}
	examined := map[string]bool{}
	for s := range scalars(text, parse(original.Text)) {
		switch {
		case p.spent > probeBytesFree+rereadsMax[standard]*len(text):
			return nil
		case isEmpty(s.value) || isSame(s.value, s.counterpart) || filler.has(s):
		case standard == InPlace && s.counterpart != nil:
		case p.spent > probeBytesFree && examined[s.path()]:
		case slices.ContainsFunc(variants(s), func(variant any) bool { return p.ignores(s, variant) }):
			return fmt.Errorf("the data at %.200s would be skipped or changed", s.path())
		default:
			examined[s.path()] = true
		}
	}
	return nil
}

// Add records the filler in text, which is the JSON of a zero value.
func (f *Filler) Add(text []byte, read Reader) {
	original, err := read(text)
	p := prober{text: text, read: read, standard: InValue, original: original}
	for s := range scalars(text, nil) {
		if zero, ok := s.value.(string); ok && len(s.names) == 0 && !isEmpty(zero) {
			f.Zeros = append(f.Zeros, zero)
		}

		matters := func(variant any) bool { return !p.ignores(s, variant) }
		if err == nil && len(s.names) > 0 && p.spent < probeBytesFree && !slices.ContainsFunc(variants(s), matters) {
			f.Derived = append(f.Derived, s.names[len(s.names)-1])
		}
	}
}

func (f *Filler) has(s scalar) bool {
	if text, ok := s.value.(string); ok && slices.Contains(f.Zeros, text) {
		return true
	}
	return slices.ContainsFunc(s.names, func(name string) bool { return slices.Contains(f.Derived, name) })
}

// prober decodes variants of a text.
type prober struct {
	text     []byte
	read     Reader
	standard Standard
	original Outcome
	spent    int // in bytes
}

// ignores reports whether the outcome stays the same if variant replaces s.
func (p *prober) ignores(s scalar, variant any) bool {
	replacement, _ := json.Marshal(variant) // a scalar cannot fail
	p.spent += len(p.text)
	outcome, err := p.read(slices.Concat(p.text[:s.start], replacement, p.text[s.end:]))
	if err != nil {
		return false
	}
	if p.standard == InValue {
		return reflect.DeepEqual(outcome.Value, p.original.Value)
	}
	return bytes.Equal(outcome.Text, p.original.Text)
}

// digitsMax bounds the numbers that are compared exactly, which takes quadratic time.
const digitsMax = 100

// variants returns values that a reader must tell from that of s.
func variants(s scalar) (others []any) {
	switch value := s.value.(type) {
	case bool:
		return []any{!value}
	case string:
		return stringVariants(value)
	case json.Number:
		if rounded, ok := s.counterpart.(json.Number); ok {
			others = append(others, rounded)
		}
		if n, ok := new(big.Int).SetString(string(value[:min(len(value), digitsMax)]), 10); ok {
			above := new(big.Int).Add(n, big.NewInt(1))
			below := new(big.Int).Sub(n, big.NewInt(1))
			return append(others, above, below)
		}
		x, _ := strconv.ParseFloat(string(value), 64)
		return append(others, json.Number(strconv.FormatFloat(max(min(x, 1e300), -1e300)/2, 'g', -1, 64)))
	}
	return []any{"b", 1, true} // of null
}

// stringVariants changes the first, a middle and the last letter or digit. It passes over '0' and 'A', which are the
// padding of numbers and of base64.
func stringVariants(text string) (others []any) {
	counts := func(r rune) bool { return '0' < r && r <= '9' || 'A' < r && r <= 'Z' || 'a' < r && r <= 'z' }
	first := strings.IndexFunc(text, counts)
	if first < 0 {
		return []any{text + "1"}
	}

	last := strings.LastIndexFunc(text, counts)
	middle := strings.LastIndexFunc(text[:(first+last)/2+1], counts)
	for _, i := range slices.Compact([]int{first, middle, last}) {
		changed := []byte(text)
		changed[i]--
		others = append(others, string(changed))
	}
	return others
}

func isEmpty(value any) bool {
	if number, ok := value.(json.Number); ok {
		return strings.Trim(string(number), "-0.") == ""
	}
	return value == nil || value == false || value == "" || value == "0" || value == "0001-01-01T00:00:00Z"
}

// isSame compares a scalar with any value. A number may have another notation.
func isSame(value, other any) bool {
	a, isNumber := value.(json.Number)
	b, _ := other.(json.Number)
	if !isNumber || b == "" || len(a)+len(b) > digitsMax {
		return value == other
	}

	x, _, errA := big.ParseFloat(string(a), 10, 4*digitsMax, big.ToNearestEven)
	y, _, errB := big.ParseFloat(string(b), 10, 4*digitsMax, big.ToNearestEven)
	return errA == nil && errB == nil && x.Cmp(y) == 0
}

// parse returns the tree of a JSON text, or nil.
func parse(text []byte) (tree any) {
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	_ = in.Decode(&tree)
	return tree
}

// scalar is a string, a number, a boolean or null in a JSON text.
type scalar struct {
	value       any
	start, end  int
	names       []string // of the members that lead to it
	counterpart any      // what another tree has at its place
}

var fieldName = regexp.MustCompile(`^[A-Za-z_]{1,32}[0-9]?$`)

// path leaves out the names that are probably keys of a map, and so data.
func (s scalar) path() string {
	path := "$"
	for _, name := range s.names {
		if !fieldName.MatchString(name) {
			name = "*"
		}
		path += "." + name
	}
	return path
}

// scalars yields the scalars of a JSON text. Their names are valid only until the next one.
func scalars(text []byte, other any) func(yield func(scalar) bool) {
	return func(yield func(scalar) bool) {
		if json.Valid(text) { // which bounds the depth
			w := scanner{in: json.NewDecoder(bytes.NewReader(text)), text: text, yield: yield}
			w.in.UseNumber()
			w.value(other)
		}
	}
}

type scanner struct {
	in    *json.Decoder
	text  []byte
	names []string
	yield func(scalar) bool
}

// value reports whether the scan goes on. The text is valid, so reading a token cannot fail.
func (w *scanner) value(other any) bool {
	start := len(w.text) - len(bytes.TrimLeft(w.text[w.in.InputOffset():], " \t\r\n,:"))
	token, _ := w.in.Token()

	switch token {
	case json.Delim('['):
		elements, _ := other.([]any)
		for i := 0; w.in.More(); i++ {
			var element any
			if i < len(elements) {
				element = elements[i]
			}
			if !w.value(element) {
				return false
			}
		}
	case json.Delim('{'):
		members, _ := other.(map[string]any)
		for w.in.More() {
			key, _ := w.in.Token()
			name, _ := key.(string)
			w.names = append(w.names, name)
			if !w.value(memberOf(members, name)) {
				return false
			}
			w.names = w.names[:len(w.names)-1]
		}
	default:
		return w.yield(scalar{token, start, int(w.in.InputOffset()), w.names, other})
	}

	_, _ = w.in.Token()
	return true
}

// memberOf matches a name as encoding/json does, unless the object is too large for a struct.
func memberOf(members map[string]any, name string) any {
	const fieldsMax = 64
	member, ok := members[name]
	if ok || len(members) > fieldsMax {
		return member
	}

	for _, other := range slices.Sorted(maps.Keys(members)) {
		if strings.EqualFold(other, name) {
			return members[other]
		}
	}
	return nil
}
