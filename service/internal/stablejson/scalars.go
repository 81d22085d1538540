package stablejson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// scalar is a string, a number, a boolean or null in a JSON text.
type scalar struct {
	value      any
	start, end int
	names      []string // of the members that lead to it
	place      place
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

// place stands for a sequence of members' names, without regard to case. The elements of an array share its place.
type place int

// places numbers the places of the texts that are compared. The root is 0.
type places map[step]place

type step struct {
	from place
	name string
}

func (p places) of(from place, name string) place {
	s := step{from, strings.ToLower(name)}
	if p[s] == 0 {
		p[s] = place(len(p) + 1)
	}
	return p[s]
}

// scalars yields the scalars of a JSON text. Their names are valid only until the next one.
func scalars(text []byte, all places) iter.Seq[scalar] {
	return func(yield func(scalar) bool) {
		if json.Valid(text) { // which bounds the depth
			w := scanner{in: json.NewDecoder(bytes.NewReader(text)), text: text, places: all, yield: yield}
			w.in.UseNumber()
			w.value(0)
		}
	}
}

type scanner struct {
	in     *json.Decoder
	text   []byte
	names  []string
	places places
	yield  func(scalar) bool
}

// value reports whether the scan goes on. The text is valid, so reading a token cannot fail.
func (w *scanner) value(at place) bool {
	start := len(w.text) - len(bytes.TrimLeft(w.text[w.in.InputOffset():], " \t\r\n,:"))
	token, _ := w.in.Token()

	switch token {
	case json.Delim('['):
		for w.in.More() {
			if !w.value(at) {
				return false
			}
		}
	case json.Delim('{'):
		for w.in.More() {
			key, _ := w.in.Token()
			name, _ := key.(string)
			w.names = append(w.names, name)
			if !w.value(w.places.of(at, name)) {
				return false
			}
			w.names = w.names[:len(w.names)-1]
		}
	default:
		return w.yield(scalar{token, start, int(w.in.InputOffset()), w.names, at})
	}

	_, _ = w.in.Token()
	return true
}

// tally has the scalars of a JSON text other than null, without their order.
type tally struct {
	left    map[placedValue]int // how many copies have not been taken
	totals  map[place]int
	numbers map[place][]number // sorted
}

type placedValue struct {
	place place
	value any
}

type number struct {
	approximate float64
	text        json.Number
}

func tallyOf(text []byte, all places) tally {
	t := tally{left: map[placedValue]int{}, totals: map[place]int{}, numbers: map[place][]number{}}
	for s := range scalars(text, all) {
		if s.value == nil {
			continue
		}
		t.left[s.placed()]++
		t.totals[s.place]++
		if n, ok := s.number(); ok {
			t.numbers[s.place] = append(t.numbers[s.place], n)
		}
	}

	for _, numbers := range t.numbers {
		slices.SortFunc(numbers, compareNumbers)
	}
	return t
}

// take removes a copy of s, and reports whether one was left.
func (t *tally) take(s scalar) bool {
	key := s.placed()
	if t.left[key] == 0 {
		return false
	}
	t.left[key]--
	return true
}

// nearest returns the numbers at the place of s to which it may have been rounded.
func (t *tally) nearest(s scalar) (nearest []any) {
	n, isNumber := s.number()
	_, present := t.left[s.placed()]
	if !isNumber || present {
		return nil
	}

	numbers := t.numbers[s.place]
	above, _ := slices.BinarySearchFunc(numbers, n, compareNumbers)
	for _, other := range numbers[max(above-1, 0):min(above+1, len(numbers))] {
		nearest = append(nearest, other.text)
	}
	return nearest
}

// placed returns a key that is the same for all notations of a number.
func (s scalar) placed() placedValue {
	text, ok := s.value.(json.Number)
	if !ok {
		return placedValue{s.place, s.value}
	}

	unsigned, negative := strings.CutPrefix(strings.ToLower(string(text)), "-")
	mantissa, exponent, _ := strings.Cut(unsigned, "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	power, _ := strconv.Atoi(exponent) // it may be absent
	power += len(whole) - len(digits)

	digits = strings.TrimLeft(digits, "0")
	if negative {
		digits = "-" + digits
	}
	return placedValue{s.place, json.Number(fmt.Sprint(digits, "e", power))}
}

func (s scalar) number() (_ number, ok bool) {
	text, ok := s.value.(json.Number)
	if !ok {
		return number{}, false
	}
	approximate, _ := text.Float64() // an infinity sorts well enough
	return number{approximate, text}, true
}

func compareNumbers(a, b number) int {
	return cmp.Or(cmp.Compare(a.approximate, b.approximate), cmp.Compare(a.text, b.text))
}
