package exact

import (
	"encoding/binary"
	"reflect"
	"strings"
	"unsafe"
)

// Notes say what the values of an encoding do not. They are the fields of a last shape to which no value refers, so that
// v0.3.0, which writes none, skips them. The name of such a field is one of these, and its path is the content.
// Any other note, such as a third one that v0.4.0 may have written, is ignored.
const (
	// noteOutlines has the outline of the root, and then of each field of each shape, each followed by a space.
	noteOutlines = "\x00outlines"
	// noteExtras has a pair for some values: uvarint(offset - previous offset) uvarint(extra). The extra of a slice is
	// its capacity beyond its length, and that of a number in an interface is its reflect.Kind.
	noteExtras = "\x00extras"
	// noteCorrections has a pair for some values: uvarint(offset - previous offset) string(correction). It is left out if
	// it is empty; see corrections.go.
	noteCorrections = "\x00corrections"
)

// outline describes a type down to its first struct or leaf: '*' for each pointer, '[' for each list or map, and then
// the name of a reflect.Kind. All zero values have one encoding, so only the outline tells a nil pointer from a 0.
func (n *node) outline() string {
	const levelsMax = 16 // a type may contain itself
	var b []byte
	for ; n.elem != nil && len(b) < levelsMax; n = n.elem {
		if n.kind == kindPointer {
			b = append(b, '*')
		} else {
			b = append(b, '[')
		}
	}
	return string(b) + n.t.Kind().String()
}

// notes appends the last shape.
func (e *encoder) notes(p *plan, corrections []byte) {
	var outlines strings.Builder
	outlines.WriteString(p.root.outline() + " ")
	for _, n := range e.shapes {
		if n.kind == kindBinary {
			outlines.WriteString(" ")
		}
		for _, f := range n.fields {
			outlines.WriteString(f.outline() + " ")
		}
	}

	notes := []storedField{{name: noteOutlines, path: outlines.String()}, {name: noteExtras, path: string(e.extras)}}
	if len(corrections) > 0 {
		notes = append(notes, storedField{name: noteCorrections, path: string(corrections)})
	}
	e.uvarint(len(notes))
	for _, note := range notes {
		e.b = appendString(appendString(e.b, note.name), note.path)
	}
}

// noteExtra notes a number for the value that is written next.
func (e *encoder) noteExtra(extra int) {
	if e.inKey { // keys are moved when they are sorted
		return
	}
	e.extras = binary.AppendUvarint(e.extras, uint64(len(e.b)-e.lastExtra))
	e.extras = binary.AppendUvarint(e.extras, uint64(extra))
	e.lastExtra = len(e.b)
}

// noteCapacity notes the capacity of the slice at p, which is written next.
func (e *encoder) noteCapacity(n *node, p unsafe.Pointer) {
	if !e.saving || (n.kind != kindSlice && n.kind != kindBytes) {
		return
	}
	s := *(*[]struct{})(p)
	spare := cap(s) - len(s)
	if spare == 0 {
		return
	}

	// Many short slices may be cut from one large array. They come back as copies, which must not each be as large.
	const sharedBytesMin = 1024
	if size := n.t.Elem().Size(); spare > len(s) && uintptr(spare)*size >= sharedBytesMin {
		end := uintptr(unsafe.Pointer(unsafe.SliceData(s))) + uintptr(cap(s))*size
		if e.arrayEnds[end] {
			return
		}
		e.arrayEnds[end] = true
	}
	e.noteExtra(spare)
}

// readNotes takes the notes from the shapes, if there are any.
func (d *decoder) readNotes(root *node) {
	last := len(d.shapes) - 1
	if last < 0 || len(d.shapes[last]) < 2 || d.shapes[last][0].name != noteOutlines {
		return
	}
	notes := d.shapes[last]
	d.shapes = d.shapes[:last]
	d.extras = []byte(notes[1].path)
	if len(notes) > 2 && notes[2].name == noteCorrections {
		d.readCorrections([]byte(notes[2].path))
	}

	outline, rest, _ := strings.Cut(notes[0].path, " ")
	d.compareOutline(nil, root, outline)
	for _, shape := range d.shapes {
		for i := range shape {
			shape[i].outline, rest, _ = strings.Cut(rest, " ")
		}
	}
}

// extra returns the number that is noted for the value whose tag has just been read, or zero.
func (d *decoder) extra() uint64 {
	offset := d.end - uint64(len(d.rest)) - 1
	for len(d.extras) > 0 {
		distance, n := binary.Uvarint(d.extras)
		d.require(n > 0)
		extra, m := binary.Uvarint(d.extras[n:])
		d.require(m > 0)
		if d.lastExtra+distance > offset {
			break
		}
		d.lastExtra += distance
		d.extras = d.extras[n+m:]
		if d.lastExtra == offset {
			return extra
		}
	}
	return 0
}

// numberTypes are the types that a number in an interface gets back, where JSON alone would make it a float64.
var numberTypes = map[reflect.Kind]reflect.Type{
	reflect.Int: reflect.TypeFor[int](), reflect.Uint: reflect.TypeFor[uint](),
	reflect.Int8: reflect.TypeFor[int8](), reflect.Uint8: reflect.TypeFor[uint8](),
	reflect.Int16: reflect.TypeFor[int16](), reflect.Uint16: reflect.TypeFor[uint16](),
	reflect.Int32: reflect.TypeFor[int32](), reflect.Uint32: reflect.TypeFor[uint32](),
	reflect.Int64: reflect.TypeFor[int64](), reflect.Uint64: reflect.TypeFor[uint64](),
	reflect.Float32: reflect.TypeFor[float32](),
}
