package stablejson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Types do not show what an Unmarshal method skips, so this file asks the method. A scalar in a JSON text is kept if it
// comes back when the decoded value is encoded again, or else if changing it changes the outcome. The second test lets
// a method rename, move or reformat data.
//
// The replica that proposes a call and those that execute it must reach the same verdict. A marshaller may write a set
// in map order, so nothing here depends on the order of what is encoded again.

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
	// InPlace is like InText, but also accepts other values at its place, if they are as many.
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
	all := places{}
	back := tallyOf(original.Text, all)
	var stored tally
	if standard == InPlace {
		stored = tallyOf(text, all)
	}

	for s := range scalars(text, all) {
		ignored := func(variant any) bool { return p.ignores(s, variant) }
		switch {
		case p.spent > probeBytesFree+rereadsMax[standard]*len(text):
			return nil
		case isEmpty(s.value) || back.take(s) || filler.has(s):
		case standard == InPlace && back.totals[s.place] >= stored.totals[s.place]:
		case p.spent > probeBytesFree && examined[s.path()]:
		case slices.ContainsFunc(back.nearest(s), ignored) || slices.ContainsFunc(variants(s), ignored):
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
	for s := range scalars(text, places{}) {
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
func variants(s scalar) []any {
	switch value := s.value.(type) {
	case bool:
		return []any{!value}
	case string:
		return stringVariants(value)
	case json.Number:
		if n, ok := new(big.Int).SetString(string(value[:min(len(value), digitsMax)]), 10); ok {
			above := new(big.Int).Add(n, big.NewInt(1))
			below := new(big.Int).Sub(n, big.NewInt(1))
			return []any{above, below}
		}
		x, _ := strconv.ParseFloat(string(value), 64)
		return []any{json.Number(strconv.FormatFloat(max(min(x, 1e300), -1e300)/2, 'g', -1, 64))}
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
