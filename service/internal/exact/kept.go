package exact

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/stablejson"
)

// requireKept fails if the value at p, which has been read from text, has lost some of the data in that.
func (d *decoder) requireKept(n *node, p unsafe.Pointer, tag byte, text []byte) {
	if again, err := n.marshal(p); err == nil && bytes.Equal(again, text) {
		return
	}

	standard := stablejson.InText
	switch {
	case n.kind != kindOwn: // the next snapshot has the value itself
		standard = stablejson.InValue
	case d.check == checkPresent:
		standard = stablejson.InPlace
	}
	if err := stablejson.CheckKept(asJSON(tag, text), n.reader(tag), standard, d.filler); err != nil {
		d.fail("%w: the methods of %s do not keep what another build has stored: %w", ErrLoss, n.t, err)
	}
}

// asJSON quotes the text of a tagText.
func asJSON(tag byte, text []byte) []byte {
	if tag == tagText {
		text, _ = json.Marshal(string(text)) // a string cannot fail
	}
	return text
}

// reader returns a function that reads the asJSON of a value with this tag.
func (n *node) reader(tag byte) stablejson.Reader {
	return func(text []byte) (outcome stablejson.Outcome, err error) {
		if tag == tagText {
			var content string
			err = json.Unmarshal(text, &content)
			text = []byte(content)
		}
		v := reflect.New(n.t)
		if err == nil {
			err = n.unmarshal(tag, bytes.Clone(text), v.UnsafePointer())
		}
		if err != nil {
			return outcome, err
		}

		outcome.Value = v.Interface()
		if again, err := n.marshal(v.UnsafePointer()); err == nil && n.as == nil {
			outcome.Text = asJSON(n.methods.tag(), again)
		}
		return outcome, nil
	}
}

// findFiller returns the content of noteFiller, or nil if there is none.
func (p *plan) findFiller() []byte {
	var filler stablejson.Filler
	var fields []string
	seen := map[reflect.Type]bool{}

	var visit func(t reflect.Type)
	visit = func(t reflect.Type) {
		if seen[t] {
			return
		}
		seen[t] = true

		if stablejson.EncodesItself(t) {
			own := &node{t: t, kind: kindOwn, methods: withJSON}
			if zero, err := own.marshal(reflect.New(t).UnsafePointer()); err == nil {
				filler.Add(zero, own.reader(tagJSON))
			}
		}
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(t.Elem())
		case reflect.Struct:
			for f := range t.Fields() {
				if !isLeftOut(f) && !IsStandard(f.PkgPath) {
					name, _ := storedName(f)
					fields = append(fields, name)
					visit(f.Type)
				}
			}
		}
	}
	for _, n := range p.nodes {
		if n.kind == kindOwn {
			visit(n.t)
		}
	}

	// A member with the name of a field may be one that a method reads only when it is valid, or that another type reads.
	filler.Derived = slices.DeleteFunc(filler.Derived, func(name string) bool {
		return slices.ContainsFunc(fields, func(field string) bool { return strings.EqualFold(field, name) })
	})
	if len(filler.Zeros)+len(filler.Derived) == 0 {
		return nil
	}
	text, _ := stablejson.Marshal(filler, false) // strings cannot fail
	return text
}
