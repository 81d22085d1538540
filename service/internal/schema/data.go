package schema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// This file holds a JSON text against the shapes of two builds. It calls no method of their types. Its errors quote no
// value and no key of a map, which may be secret.

// node is a decoded part of a JSON text, with json.Number for numbers.
type node = any

// view is the type that one build has for a node. Its Kind is empty if the shape does not show that type.
type view struct {
	Type
	shape   *Shape
	pointer bool // an empty value differs from an absent one
	wrapped bool // an Unmarshal method comes first, and may accept more than Type
	held    bool // a wrapper has Type in a private field, perhaps within lists and maps that the shape omits
	// method is the name of the outermost type with an Unmarshal method for this node, if it has one of its own.
	method string
}

// viewOf looks through pointers, and through wrappers and collections that have an Unmarshal method.
func viewOf(s *Shape, name string, wrapped bool) view {
	v := view{Type: s.lookUp(name), shape: s, wrapped: wrapped}
	for range len(s.Types) { // a wrapper may contain itself
		v.wrapped = v.wrapped || v.Kind == Opaque
		if v.Kind == Opaque && v.method == "" {
			v.method = name
		}
		switch {
		case v.Kind == "ptr":
			v.pointer = true
			name = v.Elem
			v.Type = s.lookUp(name)
		case v.Kind != Opaque || v.Fields != nil || len(v.Held) == 0:
			return v
		case v.Held[0].Name == heldElement:
			v.Type = Type{Kind: "slice", Elem: v.Held[0].Type}
		case v.Held[0].Name == heldKey && len(v.Held) == 2:
			v.Type = Type{Kind: "map", Key: v.Held[0].Type, Elem: v.Held[1].Type}
		case len(v.Held) == 1:
			v.held = v.Held[0].Name != ""
			v.Type = s.lookUp(v.Held[0].Type)
		}
	}
	return v
}

func (v view) hasFields() bool { return v.Kind == "struct" || v.Fields != nil }

// content returns the view of the one field that an Unmarshal method fills from a node which does not name it, as in an
// Optional[T] with an exported value and a flag. It returns the zero view for any other type or node.
func (v view) content(n node) view {
	if v.Kind != Opaque {
		return view{}
	}
	object, _ := n.(map[string]node)
	for name := range object {
		if v.field(name) != nil {
			return view{}
		}
	}

	data := slices.DeleteFunc(slices.Clone(v.Fields), func(f Field) bool { return f.Type == "bool" })
	if len(data) != 1 {
		return view{}
	}
	content := viewOf(v.shape, data[0].Type, true)
	content.method = v.method
	return content
}

// element returns the view of a list's or a map's values.
func (v view) element() view {
	switch {
	case v.Kind == "interface":
		return v
	case v.Elem == "":
		return view{}
	}
	return viewOf(v.shape, v.Elem, v.wrapped)
}

// item is like element, for a list. The shape of a wrapper omits the lists around its contents.
func (v view) item() view {
	if v.wrapped && v.Elem == "" {
		return v
	}
	return v.element()
}

// member returns the view of an object's member, and false if the type has fields but not that one.
func (v view) member(name string) (view, bool) {
	if !v.hasFields() {
		return v.element(), true
	}
	f := v.field(name)
	if f == nil {
		return view{}, false
	}
	return viewOf(v.shape, f.Type, v.wrapped), true
}

// field returns the field that encoding/json chooses for a member, or nil.
func (v view) field(name string) *Field {
	i := slices.IndexFunc(v.Fields, func(f Field) bool { return f.Name == name })
	if i < 0 {
		i = slices.IndexFunc(v.Fields, func(f Field) bool { return strings.EqualFold(f.Name, name) })
	}
	if i < 0 {
		return nil
	}
	return &v.Fields[i]
}

func parse(text []byte) (root node, ok bool) {
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	err := in.Decode(&root)
	return root, err == nil
}

// A visitor judges one node, for which the old build has the type was, and the next one the type is.
type visitor func(n node, was, is view, path string) error

// visitAll visits each node that both builds read. old may be nil. A text that is not JSON is left to the decoder.
func visitAll(text []byte, old, next *Shape, visit visitor) error {
	root, ok := parse(text)
	if !ok {
		return nil
	}

	var was view
	if old != nil {
		was = viewOf(old, old.Root, false)
	}
	return visit.descend(root, was, viewOf(next, next.Root, false), "$")
}

func (visit visitor) descend(n node, was, is view, path string) error {
	if before, after := was.content(n), is.content(n); before.Kind != "" && after.Kind != "" {
		was = before
		is = after
	}
	if err := visit(n, was, is, path); err != nil || is.Kind == "" {
		return err
	}

	switch n := n.(type) {
	case []node:
		read := max(was.capacity(len(n)), is.capacity(len(n))) // an array skips the rest
		for _, element := range n[:read] {
			if err := visit.descend(element, was.item(), is.item(), path); err != nil {
				return err
			}
		}
	case map[string]node:
		for _, name := range slices.Sorted(maps.Keys(n)) {
			wasPart, had := was.member(name)
			isPart, has := is.member(name)
			inner := path
			switch {
			case isOmittedKey(name, n[name], was, is):
				wasPart = was
				isPart = is
			case !had || !has:
				continue
			case is.hasFields():
				inner += "." + name
			}
			if err := visit.descend(n[name], wasPart, isPart, inner); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOmittedKey reports whether a member's name is the key of a map that the shapes of two wrappers omit. It may be spelled
// like a field of their contents, but no such field could read its value.
func isOmittedKey(name string, value node, was, is view) bool {
	wasPart, _ := was.member(name)
	isPart, _ := is.member(name)
	return was.held && is.held && !wasPart.mayRead(value) && !isPart.mayRead(value)
}

// CheckKnown returns an error if text has data in a member for which a plain struct of the shape has no field.
func CheckKnown(text []byte, s *Shape) error { return checkKept(text, nil, s, false) }

// CheckFit returns an error if the plain types of a shape would round a number or shorten a list, as encoding/json does
// silently. It is for a text that an encoder has written, and that therefore has no needless digits.
func CheckFit(text []byte, s *Shape) error {
	return visitAll(text, nil, s, func(n node, _, is view, path string) error {
		number, isNumber := n.(json.Number)
		list, _ := n.([]node)
		switch {
		case is.wrapped:
		case isNumber && numbers[is.Kind].fractions && isRounded(string(number), floatBits[is.Kind]):
			return fmt.Errorf("%.200s has a number that a %s would round", path, is.Kind)
		case is.capacity(len(list)) < len(list):
			return fmt.Errorf("%.200s has %d elements, which do not fit an array of %d", path, len(list), is.Length)
		}
		return nil
	})
}

// isRounded reports whether the nearest float has other significant digits than a number.
func isRounded(number string, bits int) bool {
	digits := func(text string) string {
		mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
		return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	}
	x, err := strconv.ParseFloat(number, bits)
	return err != nil || digits(number) != digits(strconv.FormatFloat(x, 'e', -1, bits))
}

// checkKept returns an error if next drops or changes data that old reads from text. For an argument, it also refuses data
// at a place whose kind has changed in a way that is not known to keep it.
func checkKept(text []byte, old, next *Shape, argument bool) error {
	empty := mayBeEmpty // a marshaller has written the text, and not a client
	if argument {
		empty = isEmpty
	}
	return visitAll(text, old, next, func(n node, was, is view, path string) error {
		if argument && !keepsMeaning(n, was, is) {
			return fmt.Errorf("the type at %.200s has changed from %.200s to %.200s, which may read its value differently", path,
				was.label(), is.label())
		}

		switch n := n.(type) {
		case map[string]node:
			return checkMembers(n, was, is, path, empty)
		case []node:
			shorter := min(was.capacity(len(n)), is.capacity(len(n)))
			longer := max(was.capacity(len(n)), is.capacity(len(n)))
			hasData := func(element node) bool { return !empty(element, was.element()) }
			if was.Kind != "" && slices.ContainsFunc(n[shorter:longer], hasData) {
				return fmt.Errorf("the list at %.200s would be cut to another length", path)
			}
		case json.Number:
			return checkNumber(string(n), was, is, path)
		case string:
			if was.class(n) == asNumber { // the field has the option "string"
				return checkNumber(n, was, is, path)
			}
		}
		return nil
	})
}

func checkNumber(text string, was, is view, path string) error {
	before := was.number(text)
	after := is.number(text)
	if before != nil && after != nil && before.Cmp(after) != 0 {
		return fmt.Errorf("the number at %.200s differs between %s and %s", path, was.Kind, is.Kind)
	}
	return nil
}

// class is what a type makes of a node. Types of one class keep each other's values, apart from sizes and parts.
type class uint8

const (
	asItself class = iota // a list, an object or a truth value
	asNumber
	asText
	asBytes
	asUnknown // only an Unmarshal method knows
)

func (v view) class(n node) class {
	_, isNumber := n.(json.Number)
	_, isString := n.(string)
	switch {
	case v.Kind == Opaque && !v.hasFields():
		return asUnknown
	case !isNumber && !isString:
		return asItself
	case numbers[v.Kind].bits > 0 || (isNumber && v.Kind == "interface"):
		return asNumber
	case v.Kind == "string" || v.Kind == "interface":
		return asText
	case v.Kind == "slice" && v.element().Kind == "uint8":
		return asBytes
	}
	return asItself
}

// keepsMeaning reports whether two types are known to make the same of a node, apart from its size and its parts. A new
// Unmarshal method is left to checkDecoded, and one that both builds have to its author.
func keepsMeaning(n node, was, is view) bool {
	switch {
	case was.Kind == "" || is.Kind == "" || n == nil:
		return true
	case was.wrapped && !is.wrapped: // the method that is gone may have computed anything, even from a zero
		return false
	case was.method != "" && is.method != "" && !mayBeOneType(was, is):
		return false
	case was.wrapped != is.wrapped || was.class(n) == asUnknown || is.class(n) == asUnknown:
		return true
	}

	object, isObject := n.(map[string]node)
	if !isObject {
		return was.class(n) == is.class(n) || (isEmpty(n, was) && isEmpty(n, is))
	}
	for name := range object {
		if was.Kind == "map" && was.key().wrapped && !is.key().wrapped {
			return false
		}
		if !was.key().wrapped && !is.key().wrapped && was.keyName(name) != is.keyName(name) {
			return false
		}
		// A member moves between fields whose names differ only in case, if one of the builds has both.
		before := was.field(name)
		after := is.field(name)
		if before != nil && after != nil && (is.field(before.Name) != after || was.field(after.Name) != before) {
			return false
		}
	}
	return true
}

// mayBeOneType reports whether the next build's type with an Unmarshal method may be that of the earlier build, perhaps
// renamed, moved, or with other type arguments.
func mayBeOneType(was, is view) bool {
	before := genericName(was.method)
	after := genericName(is.method)
	if before == after {
		return true
	}
	for name := range was.shape.Types {
		if genericName(name) == after { // the earlier build has told the two apart
			return false
		}
	}

	// A new name leaves the outline of a type as it is.
	old := was.shape.lookUp(was.method)
	next := is.shape.lookUp(is.method)
	sameOutline := (old.Fields == nil) == (next.Fields == nil) && len(old.Held) == len(next.Held)
	return sameOutline || unqualified(before) == unqualified(after)
}

// genericName returns the name of a type without its type arguments, and without the number that tells namesakes apart.
func genericName(name string) string {
	if i := strings.IndexAny(name, "[#"); i >= 0 {
		return name[:i]
	}
	return name
}

// key returns the view of a map's keys.
func (v view) key() view {
	if v.Kind != "map" {
		return view{}
	}
	return viewOf(v.shape, v.Key, v.wrapped)
}

// keyName returns the name under which a type keeps a member. An integer loses its needless digits.
func (v view) keyName(name string) string {
	if x := v.key().number(name); x != nil {
		return x.Text('f', 0)
	}
	return name
}

func (v view) label() string {
	if v.method != "" {
		return v.method + " with its Unmarshal method"
	}
	if v.wrapped {
		return "one with an Unmarshal method"
	}
	return v.Kind
}

func checkMembers(object map[string]node, was, is view, path string, empty func(node, view) bool) error {
	// An Unmarshal method may have been meant to skip a member, unless the earlier build had a field for it.
	if is.wrapped && !was.hasFields() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		part, had := was.member(name)
		_, has := is.member(name)
		if had && !has && !empty(object[name], part) && !isOmittedKey(name, object[name], was, is) {
			if was.Kind == "map" {
				name = "*"
			}
			return fmt.Errorf("the field %.64q has data at %.200s.%.64[1]s, and this build lacks it", name, path)
		}
	}
	return nil
}

// capacity returns how many elements of a list the type keeps.
func (v view) capacity(length int) int {
	if v.Kind == "array" {
		return min(v.Length, length)
	}
	return length
}

// number returns the value that the type makes of a JSON number, or nil if it makes none or the shape does not show
// that.
func (v view) number(text string) *big.Float {
	x := new(big.Float)
	var err error
	switch kind := numbers[v.Kind]; {
	case kind.fractions || v.Kind == "interface":
		var f float64
		f, err = strconv.ParseFloat(text, cmp.Or(floatBits[v.Kind], 64))
		if math.IsNaN(f) { // the text is from a string
			return nil
		}
		x.SetFloat64(f)
	case kind.negative:
		var i int64
		i, err = strconv.ParseInt(text, 10, kind.bits+1)
		x.SetInt64(i)
	case kind.bits > 0:
		var u uint64
		u, err = strconv.ParseUint(text, 10, kind.bits)
		x.SetUint64(u)
	}
	if err != nil || x.Prec() == 0 {
		return nil
	}
	return x
}

var floatBits = map[string]int{"float32": 32, "float64": 64}

// isEmpty reports whether a node stands for the zero value, or for an empty collection.
func isEmpty(n node, v view) bool { return standsForZero(n, v, false) }

// mayBeEmpty is like isEmpty, but also accepts the texts that marshallers commonly write for a zero value.
func mayBeEmpty(n node, v view) bool { return standsForZero(n, v, true) }

func standsForZero(n node, v view, usualTexts bool) bool {
	if n == nil || v.pointer {
		return n == nil
	}
	switch n := n.(type) {
	case []node:
		hasData := func(element node) bool { return !standsForZero(element, v.element(), usualTexts) }
		return len(n) == 0 || (v.Kind == "array" && !slices.ContainsFunc(n, hasData))
	case map[string]node:
		for name, member := range n {
			if part, _ := v.member(name); v.Kind == "map" || !standsForZero(member, part, usualTexts) {
				return false
			}
		}
		return true
	case json.Number:
		return strings.Trim(string(n), "-0.") == ""
	case string:
		if n == "" || v.class(n) == asText || v.class(n) == asBytes {
			return n == ""
		}
		// Decimals, UUIDs, durations and times write their zero values as text.
		isZero := strings.Trim(n, "-0.") == "" || n == "0s"
		return n == "0001-01-01T00:00:00Z" || (isZero && (usualTexts || v.class(n) == asNumber))
	}
	return n == false
}

// checkAccepted returns an error if the plain types of old cannot decode a text that next has accepted.
func checkAccepted(text []byte, old, next *Shape) error {
	return visitAll(text, old, next, func(n node, was, is view, path string) error {
		if was.Kind == "" || was.Kind == "interface" || was.wrapped || was.accepts(n, is) {
			return nil
		}
		return fmt.Errorf("the value at %.200s does not fit its type %s", path, was.Kind)
	})
}

// mayRead reports whether a type is known, and may be that of a node.
func (v view) mayRead(n node) bool {
	return v.Kind == "interface" || v.method != "" || (v.Kind != "" && v.accepts(n, v))
}

// accepts reports whether a plain type decodes a node, apart from the node's parts. other is known to decode it.
func (v view) accepts(n node, other view) bool {
	switch n := n.(type) {
	case map[string]node:
		if v.Kind != "map" {
			return v.Kind == "struct"
		}
		key := viewOf(v.shape, v.Key, false)
		for name := range n {
			if numbers[key.Kind].bits > 0 && !key.wrapped && key.number(name) == nil {
				return false
			}
		}
	case []node:
		return v.Kind == "slice" || v.Kind == "array"
	case json.Number:
		return v.number(string(n)) != nil || (v.Kind == "string" && other.Kind == "string") // a json.Number
	case bool:
		return v.Kind == "bool"
	case string:
		if numbers[other.Kind].bits > 0 { // the field has the option "string"
			return v.Kind == "string" || v.number(n) != nil
		}
		return v.Kind == "string" || v.Kind == other.Kind || (v.Kind == "slice" && v.element().Kind == "uint8")
	}
	return true
}
