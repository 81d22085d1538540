package strictjson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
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
	// The final byte is valid nowhere, so an unexpected end is an error at a known offset.
	syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(append(slices.Clip(text), 0), new(json.RawMessage)))
	at, context := max(0, int(syntax.Offset)-1), syntax.Error()
	r, _ := utf8.DecodeRune(text[min(at, len(text)):])
	before := bytes.TrimSpace(text[:min(at, len(text))])
	var what string
	switch {
	case at >= len(text):
		what = "the JSON ends too early; a closing bracket, brace or quote is missing"
	case strings.Contains(context, "escape"):
		what = `a backslash in a string must be written as \\`
	case strings.Contains(context, "in string"):
		what = `a string has no closing quote, or has a line break or a tab that must be written as \n or \t`
	case r == '/' || r == '#':
		what = "JSON has no comments"
	case strings.Contains(context, "after top-level"):
		what = "there is more after the JSON object"
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		at, what = len(before)-1, fmt.Sprintf("remove the comma before %q", r)
	case r == '\'' || r != '"' && unicode.Is(unicode.Quotation_Mark, r):
		what = `use straight double quotes (") around names and strings`
	case r > unicode.MaxASCII || unicode.IsControl(r):
		what = fmt.Sprintf("the character %#U is allowed only inside a string", r)
	case strings.Contains(context, "beginning of object key"):
		what = fmt.Sprintf("want the name of a field in double quotes, not %q", r)
	case strings.Contains(context, "after object key:value"), strings.Contains(context, "after array element"):
		what = fmt.Sprintf("want a comma or a closing bracket before %q; numbers have no units, separators or leading zeros", r)
	case strings.Contains(context, "after object key"):
		what = fmt.Sprintf("want a colon after the name of the field, not %q", r)
	default:
		what = fmt.Sprintf("unexpected %q; want a string in double quotes, a number, true, false, null, a list or an object", r)
	}
	return errorAt(text, at, errors.New(what))
}

// valueError describes err, which decoding well-formed JSON into a T has returned.
func valueError[T any](text []byte, err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		at, subject := int(wrong.Offset), "the JSON"
		if wrong.Field != "" {
			subject = "the field " + strconv.Quote(wrong.Field)
			// An offset from an UnmarshalJSON method counts from the start of its value.
			if ends := fieldsNamed(text, wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]); len(ends) > 0 {
				at = max(at, ends[0])
			}
		}
		return errorAt(text, at, fmt.Errorf("%s has %s; want %s", subject, describeValue(wrong.Value), describeType(wrong.Type)))
	}
	message := err.Error()
	quoted, _ := strconv.QuotedPrefix(message[max(0, strings.IndexByte(message, '"')):])
	if name, _ := strconv.Unquote(quoted); strings.HasPrefix(message, "json: unknown field") {
		// The name may be valid in another object. Misspelling an occurrence changes the error only if that occurrence
		// is not after the unknown one.
		ends := fieldsNamed(text, name)
		after := sort.Search(len(ends), func(i int) bool {
			other := decode(slices.Concat(text[:ends[i]], []byte("?"), text[ends[i]:]), new(T))
			return other == nil || other.Error() == message
		})
		if err = fmt.Errorf("unknown field %s", quoted); after > 0 {
			return errorAt(text, ends[after-1], err)
		}
	}
	if at := bytes.Index(text, []byte(quoted)); quoted != "" && at >= 0 { // the value that a method has refused
		return errorAt(text, at, err)
	}
	return err
}

// fieldsNamed returns field.end for all fields with a name.
func fieldsNamed(text []byte, name string) (ends []int) {
	_ = walk(text, func(f field) error { // the text is well formed
		if strings.EqualFold(f.name, name) {
			ends = append(ends, f.end)
		}
		return nil
	})
	return ends
}

// describeValue rewords json.UnmarshalTypeError.Value.
func describeValue(value string) string {
	switch value {
	case "array":
		return "a list"
	case "object":
		return "an object"
	case "bool":
		return "true or false"
	case "string", "number":
		return "a " + value
	}
	return fmt.Sprintf("the %.40s", value)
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
