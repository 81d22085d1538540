package recorded

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// value is an EDN value. The zero value is nil.
type value struct {
	kind  valueKind
	text  string  // a string's content, an atom's canonical form, or a tag
	items []value // the elements, a map's keys and values in turn, or the value under a tag
}

type valueKind uint8

const (
	kindNil valueKind = iota
	kindString
	kindAtom     // a number, boolean, character, symbol, or keyword with its colon
	kindSequence // a vector or a list; those with equal elements are equal
	kindSet
	kindMap
	kindTagged
)

func atom(text string) value { return value{kind: kindAtom, text: text} }

func (v value) isNil() bool { return v.kind == kindNil }

// plain returns a string unquoted, and any other value in EDN.
func (v value) plain() string {
	if v.kind == kindString {
		return v.text
	}
	return v.String()
}

// String formats a value as EDN, such that equal values have the same text.
func (v value) String() string {
	var parts []string
	for _, item := range v.items {
		parts = append(parts, item.String())
	}
	switch v.kind {
	case kindString:
		return strconv.Quote(v.text)
	case kindAtom:
		return v.text
	case kindSequence:
		return "[" + strings.Join(parts, " ") + "]"
	case kindSet:
		slices.Sort(parts)
		return "#{" + strings.Join(parts, " ") + "}"
	case kindMap:
		var entries []string
		for entry := range slices.Chunk(parts, 2) {
			entries = append(entries, entry[0]+" "+entry[1])
		}
		slices.Sort(entries)
		return "{" + strings.Join(entries, ", ") + "}"
	case kindTagged:
		return "#" + v.text + " " + parts[0]
	}
	return "nil"
}

// canonicalNumber gives equal numbers the same text: +1 and 1N become 1, and 1.50 and 15e-1 become 1.5. As in Clojure,
// an integer equals no floating-point number. Other words are returned unchanged.
func canonicalNumber(word string) string {
	digits := word
	if word[0] == '+' || word[0] == '-' {
		digits = word[1:]
	}
	if digits == "" || digits[0] < '0' || digits[0] > '9' {
		return word
	}
	if integer := strings.TrimSuffix(digits, "N"); strings.Trim(integer, "0123456789") == "" {
		if word[0] == '-' && integer != "0" {
			return "-" + integer
		}
		return integer
	}
	f, err := strconv.ParseFloat(word, 64)
	switch {
	case err != nil:
		return word
	case f == 0:
		return "0.0"
	case f == math.Trunc(f) && math.Abs(f) < 1e21:
		return strconv.FormatFloat(f, 'f', 1, 64)
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}
