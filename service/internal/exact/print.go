package exact

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Print returns *v as JSON for people, with what encoding/json would skip or refuse: unexported fields, keys of any type
// and cycles. A type's own marshaller still decides what is shown of it. Equal values give equal text.
//
// docs/reference/formats.md describes the text.
func Print(v values.Pointer) (text []byte, err error) {
	defer catch(&err)
	root := reflect.ValueOf(v)

	// The first pass finds the objects that occur twice.
	first := printer{visits: map[identity]int{}}
	first.value(root, 0)
	second := printer{b: first.b[:0], visits: first.visits, ids: map[identity]int{}}
	second.value(root, 0)
	return second.b, nil
}

type printer struct {
	place
	b      []byte
	visits map[identity]int
	ids    map[identity]int // nil in the first pass
}

// identity stands for a map, or for what a pointer points to.
type identity struct {
	t reflect.Type
	p unsafe.Pointer
}

func (w *printer) write(text string) { w.b = append(w.b, text...) }

// separate writes a comma, unless an array or an object has just begun.
func (w *printer) separate() {
	if last := w.b[len(w.b)-1]; last != '[' && last != '{' {
		w.write(",")
	}
}

// marshal writes the JSON of v, and reports whether it has any.
func (w *printer) marshal(v any) (ok bool) {
	defer values.Survive(new(error))
	text, err := values.Marshal(v, false)
	w.b = append(w.b, text...)
	return err == nil
}

func (w *printer) value(v reflect.Value, depth int) {
	if depth > 4*depthMax {
		w.fail("a %s is nested too deeply to be printed", v.Type())
	}
	v = values.Open(v)
	t := v.Type()

	switch k := v.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		w.marshal(v.Interface().(time.Time).Format(time.RFC3339Nano))
	case values.HasOwnMarshaller(t):
		if !w.marshal(v.Addr().Interface()) {
			w.marshal("(the marshaller of " + t.String() + " has failed)")
		}
	case k == reflect.Func || k == reflect.Chan || k == reflect.UnsafePointer:
		w.write("null")
	case (k == reflect.Pointer || k == reflect.Map || k == reflect.Slice || k == reflect.Interface) && v.IsNil():
		w.write("null")
	case k == reflect.Interface:
		w.value(v.Elem(), depth+1)
	case k == reflect.Pointer || k == reflect.Map:
		w.object(v, depth+1)
	case k == reflect.Struct:
		w.write("{")
		w.fields(v, "", map[string]bool{}, depth+1)
		w.write("}")
	case k == reflect.Array || (k == reflect.Slice && t.Elem() != reflect.TypeFor[byte]()):
		w.write("[")
		for i := range v.Len() {
			w.separate()
			w.value(v.Index(i), depth+1)
		}
		w.write("]")
	case k == reflect.String && !utf8.ValidString(v.String()):
		w.marshal(map[string][]byte{"$bytes": []byte(v.String())})
	case !w.marshal(v.Interface()): // NaN, an infinity or a complex number
		w.marshal(fmt.Sprint(v))
	}
}

func (w *printer) fields(v reflect.Value, prefix string, taken map[string]bool, depth int) {
	for f, part := range v.Fields() {
		name, tagged := storedName(f)
		switch {
		case isLeftOut(f):
		case f.Anonymous && !tagged && f.Type.Kind() == reflect.Struct && !values.EncodesItself(f.Type):
			w.fields(part, prefix+f.Name+".", taken, depth)
		default:
			if taken[name] {
				name = "." + prefix + f.Name
			}
			taken[name] = true
			w.separate()
			w.marshal(name)
			w.write(":")
			w.value(part, depth)
		}
	}
}

// object writes a pointer or a map. Whether leaves are shared means nothing, and may change with a restore.
func (w *printer) object(v reflect.Value, depth int) {
	elem := v.Type().Elem()
	leaf := v.Kind() == reflect.Pointer && (elem.Size() == 0 || values.HasOwnMarshaller(elem))
	o := identity{v.Type(), v.UnsafePointer()}

	switch {
	case leaf:
	case w.ids == nil:
		w.visits[o]++
		if w.visits[o] > 1 {
			w.write("null")
			return
		}
	case w.ids[o] != 0:
		w.write(`{"$ref":` + strconv.Itoa(w.ids[o]) + "}")
		return
	case w.visits[o] > 1:
		w.ids[o] = len(w.ids) + 1
		w.write(`{"$id":` + strconv.Itoa(w.ids[o]) + `,"$value":`)
		defer w.write("}")
	}

	if v.Kind() == reflect.Pointer {
		w.value(v.Elem(), depth)
	} else {
		w.entries(v, depth)
	}
}

// entries writes a map as an object. A key whose JSON is not a string is quoted.
func (w *printer) entries(m reflect.Value, depth int) {
	type entry struct {
		key  []byte
		elem reflect.Value
	}
	var all []entry
	for key, elem := range m.Seq2() {
		start := len(w.b)
		w.value(key, depth)
		text := bytes.Clone(w.b[start:])
		w.b = w.b[:start]
		if text[0] != '"' {
			text, _ = json.Marshal(string(text)) // a string cannot fail
		}
		all = append(all, entry{text, elem})
	}
	slices.SortFunc(all, func(a, b entry) int { return bytes.Compare(a.key, b.key) })

	w.write("{")
	for _, e := range all {
		w.separate()
		w.write(string(e.key) + ":")
		w.value(e.elem, depth)
	}
	w.write("}")
}
