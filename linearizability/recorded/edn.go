package recorded

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// edn parses EDN (https://github.com/edn-format/edn), and what Clojure's printer writes beyond it: regular expressions,
// vars, metadata, namespaced maps and ratios.
type edn struct {
	rest string
	// values counts the values that have been parsed, up to operationValuesMax.
	values int
}

const (
	ednSpace      = " \t\r\n\f,"
	ednDelimiters = ednSpace + `()[]{}";\`
)

// These tables are much faster than the functions of package strings on the short tokens of a history.
var (
	isEDNSpace     = byteSet(ednSpace)
	isEDNDelimiter = byteSet(ednDelimiters)
)

func byteSet(members string) (set [256]bool) {
	for i := range len(members) {
		set[members[i]] = true
	}
	return set
}

// eventItems is the number of keys and values in a usual event. They are allocated at once.
const eventItems = 12

func ednErrorf(format string, text string) error {
	return fmt.Errorf("invalid EDN: "+format, text[:min(len(text), 40)])
}

var (
	errEDNEnd   = errors.New("invalid EDN: the text ends inside a value")
	errEDNDepth = fmt.Errorf("invalid EDN: values are nested more than %d deep", depthMax)
)

// skip consumes whitespace, comments, and the values that #_ discards.
func (e *edn) skip(depth int) error {
	for discards := 0; ; {
		for e.rest != "" && isEDNSpace[e.rest[0]] {
			e.rest = e.rest[1:]
		}
		switch {
		case e.consume(";"):
			e.rest = strings.TrimLeftFunc(e.rest, func(r rune) bool { return r != '\n' && r != '\r' })
		case e.consume("#_"):
			discards++
		case discards == 0:
			return nil
		default:
			if _, err := e.value(depth + 1); err != nil {
				return err
			}
			discards--
		}
	}
}

func (e *edn) consume(prefix string) (found bool) {
	e.rest, found = strings.CutPrefix(e.rest, prefix)
	return found
}

// value reads the next value.
func (e *edn) value(depth int) (value, error) {
	if depth > depthMax {
		return value{}, errEDNDepth
	}
	e.values++
	if e.values > operationValuesMax {
		return value{}, errManyValues
	}
	if err := e.skip(depth); err != nil {
		return value{}, err
	}
	switch {
	case e.rest == "":
		return value{}, errEDNEnd
	case e.consume(`"`):
		return e.text()
	case e.consume(`\`):
		return e.character()
	case e.consume("["):
		return e.collection(kindSequence, "]", depth)
	case e.consume("("):
		return e.collection(kindSequence, ")", depth)
	case e.consume("{"):
		return e.collection(kindMap, "}", depth)
	case e.consume("#"):
		return e.dispatch(depth)
	case e.consume("^"): // metadata is not part of the value that follows it
		if _, err := e.value(depth + 1); err != nil {
			return value{}, err
		}
		return e.value(depth + 1)
	}
	switch word := e.word(); word {
	case "":
		return value{}, ednErrorf("unexpected %q", e.rest[:1])
	case "nil":
		return value{}, nil
	default:
		return atom(canonicalNumber(word)), nil
	}
}

// dispatch reads what follows a #.
func (e *edn) dispatch(depth int) (value, error) {
	switch {
	case e.consume("{"):
		return e.collection(kindSet, "}", depth)
	case e.consume(`"`):
		pattern, err := e.quoted()
		return atom(`#"` + pattern + `"`), err
	}
	switch tag := e.word(); {
	case tag == "":
		return value{}, ednErrorf("expected a tag after #, found %q", e.rest)
	case tag[0] == '#' || tag[0] == '\'': // ##Inf, or the var #'name
		return atom("#" + tag), nil
	case tag[0] == '<':
		return value{}, ednErrorf("%q is an object that Clojure cannot read either", "#"+tag)
	case tag[0] == ':':
		return e.namespacedMap(tag[1:], depth)
	default:
		v, err := e.value(depth + 1)
		return value{kind: kindTagged, text: tag, items: []value{v}}, err
	}
}

// namespacedMap reads the map of #:a{:b 1}, which stands for {:a/b 1}.
func (e *edn) namespacedMap(namespace string, depth int) (value, error) {
	m, err := e.value(depth + 1)
	if err != nil || m.kind != kindMap {
		return value{}, cmp.Or(err, ednErrorf("expected a map after %q", "#:"+namespace))
	}
	for i := 0; i < len(m.items); i += 2 {
		key := &m.items[i]
		name, keyword := strings.CutPrefix(key.text, ":")
		if key.kind != kindAtom || !keyword {
			continue
		}
		if plain, ok := strings.CutPrefix(name, "_/"); ok {
			key.text = ":" + plain
		} else if !strings.Contains(name, "/") {
			key.text = ":" + namespace + "/" + name
		}
	}
	return m, nil
}

// word consumes the text up to the next delimiter.
func (e *edn) word() string {
	end := 0
	for end < len(e.rest) && !isEDNDelimiter[e.rest[end]] {
		end++
	}
	word := e.rest[:end]
	e.rest = e.rest[end:]
	return word
}

// collection reads values up to the closing bracket end.
func (e *edn) collection(kind valueKind, end string, depth int) (value, error) {
	all := value{kind: kind}
	if kind == kindMap && depth <= 1 {
		all.items = make([]value, 0, eventItems)
	}
	for {
		if err := e.skip(depth); err != nil {
			return value{}, err
		}
		if e.consume(end) {
			break
		}
		one, err := e.value(depth + 1)
		if err != nil {
			return value{}, err
		}
		all.items = append(all.items, one)
	}
	if kind == kindMap && len(all.items)%2 != 0 {
		return value{}, ednErrorf("a map ends with %q, which has no value", all.items[len(all.items)-1].String())
	}
	return all, nil
}

// quoted consumes the text up to the closing quote, and returns it with its escapes.
func (e *edn) quoted() (string, error) {
	for end := 0; end < len(e.rest); end++ {
		switch e.rest[end] {
		case '\\':
			end++
		case '"':
			text := e.rest[:end]
			e.rest = e.rest[end+1:]
			return text, nil
		}
	}
	return "", errEDNEnd
}

// escapes has the escapes of one letter in EDN and JSON.
var escapes = map[byte]byte{'t': '\t', 'r': '\r', 'n': '\n', 'b': '\b', 'f': '\f', '\\': '\\', '"': '"', '/': '/'}

// text reads the rest of a string, which may span several lines.
func (e *edn) text() (value, error) {
	content, err := e.quoted()
	if err != nil {
		return value{}, err
	}
	content, err = unescape(content)
	return value{kind: kindString, text: content}, err
}

// unescape decodes the text between the quotes of a string in EDN or JSON. Different strings stay different, even if
// they are not valid Unicode.
func unescape(rest string) (string, error) {
	if !strings.Contains(rest, `\`) {
		return rest, nil
	}
	var out []byte
	for {
		plain, escape, found := strings.Cut(rest, `\`)
		out = append(out, plain...)
		if !found {
			return string(out), nil
		}
		if c, ok := escapes[escape[0]]; ok {
			out, rest = append(out, c), escape[1:]
			continue
		}
		r, n := codeUnit(escape)
		if n == 0 {
			return "", ednErrorf("unknown escape at %q", `\`+escape)
		}
		rest = escape[n:]
		if !utf16.IsSurrogate(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		next, escaped := strings.CutPrefix(rest, `\`)
		low, n := codeUnit(next)
		if pair := utf16.DecodeRune(r, low); escaped && pair != utf8.RuneError {
			out, rest = utf8.AppendRune(out, pair), next[n:]
		} else { // Java allows half a pair; WTF-8 keeps it distinct from every other character
			out = append(out, 0xe0|byte(r>>12), 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
		}
	}
}

// codeUnit parses the uXXXX or the octal digits at the start of an escape. It returns their length, or zero.
func codeUnit(escape string) (r rune, n int) {
	start, base := 0, 8
	n = min(3, len(escape)-len(strings.TrimLeft(escape, "01234567")))
	if strings.HasPrefix(escape, "u") && len(escape) >= 5 {
		start, base, n = 1, 16, 5
	}
	code, err := strconv.ParseUint(escape[start:n], base, 16)
	if err != nil {
		return 0, 0
	}
	return rune(code), n
}

var ednCharacters = map[string]rune{"newline": '\n', "return": '\r', "space": ' ', "tab": '\t', "backspace": '\b',
	"formfeed": '\f'}

// character reads what follows a backslash. Its first character may be a delimiter, as in \].
func (e *edn) character() (value, error) {
	r, size := utf8.DecodeRuneInString(e.rest)
	if size == 0 {
		return value{}, errEDNEnd
	}
	first := e.rest[:size]
	e.rest = e.rest[size:]
	if name := first + e.word(); name != first {
		code := strings.TrimPrefix(name, "o")
		if r, size = codeUnit(code); size != len(code) {
			var known bool
			if r, known = ednCharacters[name]; !known {
				return value{}, ednErrorf("unknown character %q", `\`+name)
			}
		}
	}
	if r > ' ' && strconv.IsPrint(r) {
		return atom(`\` + string(r)), nil
	}
	return atom(fmt.Sprintf(`\u%04x`, r)), nil
}
