package recorded

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// edn parses the subset of Clojure's EDN that histories use. Numbers, booleans and symbols are atoms, and keywords keep
// their colon.
type edn struct{ rest string }

type (
	atom   string
	vector []any          // also lists; sets are in the order of their texts
	table  map[string]any // by the text of its keys
)

var errEDN = errors.New("invalid EDN")

// ednDepthMax is the maximum nesting depth of values.
const ednDepthMax = 32

const ednSpace = " \t\r\n,"

// skip consumes whitespace and comments.
func (e *edn) skip() {
	for {
		e.rest = strings.TrimLeft(e.rest, ednSpace)
		if !strings.HasPrefix(e.rest, ";") {
			return
		}
		end := strings.IndexByte(e.rest, '\n')
		if end < 0 {
			end = len(e.rest)
		}
		e.rest = e.rest[end:]
	}
}

// value reads the next value; nil is nil.
func (e *edn) value(depth int) (any, error) {
	e.skip()
	if e.rest == "" || depth > ednDepthMax {
		return nil, errEDN
	}
	switch e.rest[0] {
	case '"':
		return e.text()
	case '[':
		return e.vector("]", depth)
	case '(':
		return e.vector(")", depth)
	case '{':
		return e.table(depth)
	case '#':
		e.rest = e.rest[1:]
		if !strings.HasPrefix(e.rest, "{") { // a tag says what the next value is
			e.word()
			return e.value(depth + 1)
		}
		set, err := e.vector("}", depth)
		slices.SortFunc(set, func(a, b any) int { return strings.Compare(written(a), written(b)) })
		return set, err
	}
	word := e.word()
	switch word {
	case "":
		return nil, errEDN
	case "nil":
		return nil, nil
	}
	return atom(word), nil
}

// text reads a string, which may span several lines.
func (e *edn) text() (any, error) {
	end := 1
	for ; end < len(e.rest) && e.rest[end] != '"'; end++ {
		if e.rest[end] == '\\' {
			end++
		}
	}
	if end >= len(e.rest) {
		return nil, errEDN
	}
	text, err := strconv.Unquote(strings.ReplaceAll(e.rest[:end+1], "\n", `\n`))
	if err != nil {
		return nil, errEDN
	}
	e.rest = e.rest[end+1:]
	return text, nil
}

// word consumes the text up to the next bracket or whitespace.
func (e *edn) word() string {
	end := strings.IndexAny(e.rest, ednSpace+"()[]{}\"")
	if end < 0 {
		end = len(e.rest)
	}
	word := e.rest[:end]
	e.rest = e.rest[end:]
	return word
}

// vector reads values up to the closing bracket end.
func (e *edn) vector(end string, depth int) (all vector, err error) {
	e.rest = e.rest[1:]
	for {
		e.skip()
		if strings.HasPrefix(e.rest, end) {
			e.rest = e.rest[1:]
			return all, nil
		}
		one, err := e.value(depth + 1)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
}

func (e *edn) table(depth int) (table, error) {
	all, err := e.vector("}", depth)
	if err != nil || len(all)%2 != 0 {
		return nil, errEDN
	}
	t := table{}
	for i := 0; i < len(all); i += 2 {
		t[ednText(all[i])] = all[i+1]
	}
	return t, nil
}

// ednText returns a string unquoted, and any other value in EDN.
func ednText(value any) string {
	if text, ok := value.(string); ok {
		return text
	}
	return written(value)
}

// written formats a value as EDN, with map keys sorted.
func written(value any) string {
	var parts []string
	switch v := value.(type) {
	case string:
		return strconv.Quote(v)
	case atom:
		return string(v)
	case vector:
		for _, one := range v {
			parts = append(parts, written(one))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case table:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, key+" "+written(v[key]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return "nil"
}
