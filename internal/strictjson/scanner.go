package strictjson

import (
	"encoding/json"
	"slices"
	"strings"
)

// A scanner finds the place of a mistake. The offsets and texts of encoding/json's errors cannot serve for that,
// because they differ between Go releases.
type scanner struct {
	text     []byte
	at       int
	started  bool
	open     []container // around at, outermost first
	expected expectation // after a syntax error: what at does not have
}

// A container is an object or an array that has not been closed.
type container struct {
	closer  byte
	used    bool   // it has a member or an element
	name    []byte // of its latest member, in quotes
	nameEnd int
}

// member returns the name of an object's latest member.
func (c *container) member() (name string) {
	_ = json.Unmarshal(c.name, &name) // the scanner has accepted it
	return name
}

type expectation int

const (
	wantNothing expectation = iota
	wantValue
	wantName
	wantColon
	wantComma
	wantEscape
	wantQuote
	wantEnd
	wantLessDepth
)

// depthMax is the deepest nesting that encoding/json accepts.
const depthMax = 10_000

// next moves past the next scalar or opening bracket. It returns false at the end of the text, and at a syntax error.
func (s *scanner) next() bool {
	if s.started && !s.separator() {
		return false
	}
	s.started = true
	s.space()
	switch c := s.peek(); {
	case c == '{' || c == '[':
		if len(s.open) == depthMax {
			return s.fail(wantLessDepth)
		}
		s.open, s.at = append(s.open, container{closer: c + ']' - '['}), s.at+1
		return true
	case c == '"':
		return s.string()
	case c == 't':
		return s.word("true")
	case c == 'f':
		return s.word("false")
	case c == 'n':
		return s.word("null")
	}
	return s.number() || s.fail(wantValue)
}

// separator moves past what precedes the next value: closing brackets, a comma and a name.
func (s *scanner) separator() bool {
	for s.space(); len(s.open) > 0 && s.peek() == s.open[len(s.open)-1].closer; s.space() {
		s.open, s.at = s.open[:len(s.open)-1], s.at+1
	}
	if len(s.open) == 0 {
		return s.at < len(s.text) && s.fail(wantEnd)
	}
	c := &s.open[len(s.open)-1]
	if c.used && !s.accept(",") {
		return s.fail(wantComma)
	}
	c.used = true
	if c.closer == ']' {
		return true
	}
	s.space()
	start := s.at
	if s.peek() != '"' {
		return s.fail(wantName)
	}
	if !s.string() {
		return false
	}
	c.name, c.nameEnd = s.text[start:s.at], s.at
	s.space()
	return s.accept(":") || s.fail(wantColon)
}

func (s *scanner) string() bool {
	for s.at++; !s.accept(`"`); {
		switch {
		case s.peek() < ' ':
			return s.fail(wantQuote)
		case !s.accept(`\`):
			s.at++
		case s.accept("u"):
			for range 4 {
				if !s.accept("0123456789abcdefABCDEF") {
					return s.fail(wantEscape)
				}
			}
		case !s.accept(`"\/bfnrt`):
			return s.fail(wantEscape)
		}
	}
	return true
}

func (s *scanner) word(word string) bool {
	for i := range len(word) {
		if !s.accept(word[i : i+1]) {
			return s.fail(wantValue)
		}
	}
	return true
}

func (s *scanner) number() bool {
	const digits = "0123456789"
	s.accept("-")
	if (!s.accept("0") && !s.acceptRun(digits)) || (s.accept(".") && !s.acceptRun(digits)) {
		return false
	}
	if s.accept("eE") {
		s.accept("+-")
		return s.acceptRun(digits)
	}
	return true
}

func (s *scanner) space() { s.acceptRun(" \t\r\n") }

// peek returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	if s.at == len(s.text) {
		return 0
	}
	return s.text[s.at]
}

// accept moves past the next byte if it is in set.
func (s *scanner) accept(set string) bool {
	found := strings.IndexByte(set, s.peek()) >= 0
	if found {
		s.at++
	}
	return found
}

func (s *scanner) acceptRun(set string) bool {
	start := s.at
	for s.accept(set) {
	}
	return s.at > start
}

func (s *scanner) fail(e expectation) bool {
	s.expected = e
	return false
}

// scanTo scans well-formed JSON until it has passed offset, or the last value.
func scanTo(text []byte, offset int) *scanner {
	s := &scanner{text: text}
	for s.next() && s.at <= offset {
	}
	return s
}

// closed returns the text so far, with the brackets that make it well-formed.
func (s *scanner) closed() []byte {
	text := slices.Clone(s.text[:s.at])
	for _, c := range slices.Backward(s.open) {
		text = append(text, c.closer)
	}
	return text
}

// path returns the names of the members that contain the latest value, and where the last name ends.
func (s *scanner) path() (names []string, end int) {
	for _, c := range s.open {
		if c.name != nil {
			names, end = append(names, c.member()), c.nameEnd
		}
	}
	return names, end
}
