package strictjson

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// errorAt adds the line of an offset to err.
func errorAt(text []byte, offset int, err error) error {
	return fmt.Errorf("line %d: %w", 1+bytes.Count(text[:max(0, min(offset, len(text)))], []byte("\n")), err)
}

// syntaxError describes the first mistake in malformed JSON.
func syntaxError(text []byte) error {
	text = bytes.TrimRight(text, " \t\r\n")
	if len(text) == 0 {
		return errors.New("it is empty; want a JSON object")
	}
	s := scanTo(text, len(text))
	at := s.at
	r, _ := utf8.DecodeRune(text[at:])
	before := bytes.TrimSpace(text[:at])
	var what string
	switch {
	case at >= len(text):
		what = "the JSON ends too early; a closing bracket, brace or quote is missing"
	case s.expected == wantLessDepth:
		what = fmt.Sprintf("lists and objects are nested more than %d deep", depthMax)
	case s.expected == wantEscape:
		what = `a backslash in a string must be written as \\`
	case s.expected == wantQuote:
		what = `a string has no closing quote, or has a line break or a tab that must be written as \n or \t`
	case r == '/' || r == '#':
		what = "JSON has no comments"
	case s.expected == wantEnd:
		what = "there is more after the JSON object"
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		at, what = len(before)-1, fmt.Sprintf("remove the comma before %q", r)
	case r == '\'' || (r != '"' && unicode.Is(unicode.Quotation_Mark, r)):
		what = `use straight double quotes (") around names and strings`
	case r > unicode.MaxASCII || unicode.IsControl(r):
		what = fmt.Sprintf("the character %#U is allowed only inside a string", r)
	case s.expected == wantName:
		what = fmt.Sprintf("want the name of a field in double quotes, not %q", r)
	case s.expected == wantComma:
		what = fmt.Sprintf("want a comma or a closing bracket before %q; numbers have no units, separators or leading zeros", r)
	case s.expected == wantColon:
		what = fmt.Sprintf("want a colon after the name of the field, not %q", r)
	default:
		what = fmt.Sprintf("unexpected %q; want a string in double quotes, a number, true, false, null, a list or an object", r)
	}
	return errorAt(text, at, errors.New(what))
}

// searchBytesMax is the largest text in which valueError searches for the line of a mistake. The search decodes some twenty
// beginnings of the text, and takes several times its size in memory.
const searchBytesMax = 16 << 20

// valueError describes err, which decoding well-formed JSON into a T has returned.
func valueError[T any](text []byte, err error, decode func([]byte, *T) error) error {
	if len(text) > searchBytesMax {
		return err
	}

	// The mistake is in the last value of the shortest beginning of the text that has the same error.
	message := err.Error()
	s := scanTo(text, sort.Search(len(text), func(offset int) bool {
		other := decode(scanTo(text, offset).closed(), new(T))
		return other != nil && other.Error() == message
	}))
	names, nameEnd := s.path()
	subject := "the JSON"
	if len(names) > 0 {
		subject = "the field " + strconv.Quote(strings.Join(names, "."))
	}
	if errors.As(err, new(base64.CorruptInputError)) {
		return errorAt(text, s.at, fmt.Errorf("%s has a string that is not base64", subject))
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return errorAt(text, s.at, fmt.Errorf("%s has %s; want %s", subject, describeValue(wrong.Value), describeType(wrong.Type)))
	}
	if len(names) > 0 && message == unknownFieldMessage(names[len(names)-1]) {
		return errorAt(text, nameEnd, fmt.Errorf("unknown field %q", names[len(names)-1]))
	}
	// A method has returned the error. It may lack something that the whole text lacks too, so s proves nothing.
	quoted, _ := strconv.QuotedPrefix(message[max(0, strings.IndexByte(message, '"')):])
	if at := bytes.Index(text, []byte(quoted)); quoted != "" && at >= 0 {
		return errorAt(text, at, err)
	}
	return err
}

// unknownFieldMessage returns how this release of encoding/json reports an unknown field. The error has no type.
func unknownFieldMessage(name string) string {
	object, _ := json.Marshal(map[string]int{name: 0}) // it cannot fail
	return decode(object, new(struct{})).Error()
}

// describeValue rewords json.UnmarshalTypeError.Value.
func describeValue(value string) string {
	switch kind, literal, _ := strings.Cut(value, " "); {
	case kind == "array":
		return "a list"
	case kind == "object":
		return "an object"
	case kind == "bool":
		return "true or false"
	case kind == "number" && literal != "":
		return fmt.Sprintf("the %.40s", value)
	default:
		return "a " + kind
	}
}

func describeType(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch v := reflect.Zero(t); {
	case t.Kind() == reflect.String || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "a string in double quotes"
	case t.Kind() == reflect.Bool:
		return "true or false"
	case v.CanInt() && t.Bits() == 64:
		return "a whole number, in digits only"
	case v.CanUint() && t.Bits() == 64:
		return "a whole number from 0 up, in digits only"
	case v.CanUint():
		return fmt.Sprintf("a whole number from 0 to %d, in digits only", ^uint64(0)>>(64-t.Bits()))
	case v.CanInt():
		limit := int64(^uint64(0) >> (65 - t.Bits()))
		return fmt.Sprintf("a whole number from %d to %d, in digits only", -limit-1, limit)
	case v.CanFloat():
		return "a number"
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "a string in base64"
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Array:
		return "a list in square brackets"
	}
	return "an object in braces"
}
