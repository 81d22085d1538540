package exact

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"reflect"
	"slices"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// A struct with methods in both directions is stored as what they write, and restored by them. They may still write a mask,
// or round what it has. A simple struct therefore also gets a correction: the fields that its methods have not given back.
// What they do give back, such as a field that they encrypt, is stored only as their text. Any other type is left to its
// methods, because only they know which objects it shares. The digest is always that of the text.
//
// A correction is one of the bytes below, and then the value as if no type in it had methods. It has a tagSame for each
// part that needs no correction.
const (
	correctionPartial = iota
	// correctionComplete has a tagSame only for zero values, so the text is not needed if it cannot be read.
	correctionComplete
)

// isSimple reports whether a type consists of numbers, strings, bytes, times and pointers to the first three. Such a
// type cannot contain itself, or have an index of its own parts.
func (n *node) isSimple() bool {
	switch n.kind {
	case kindBool, kindInt, kindUint, kindFloat, kindString, kindBytes, kindByteArray, kindTime, kindBinary:
		return true
	case kindIgnored:
		return IsMutex(n.t)
	case kindPointer:
		return slices.Contains([]kind{kindInt, kindUint, kindFloat, kindString, kindBytes, kindByteArray}, n.elem.kind)
	case kindArray:
		return n.elem.isSimple()
	case kindOwn:
		// Unmarshal may rebuild the fields that are left out.
		return !leavesOut(n.t, map[reflect.Type]bool{}) && n.plain.isSimple()
	case kindStruct:
		// The standard library may change its private fields.
		return !slices.ContainsFunc(n.fields, func(f field) bool { return f.standard || !f.isSimple() })
	}
	return false
}

// DifferInFields reports whether *a and *b are of a simple type with methods, and differ in its fields.
func DifferInFields(a, b values.Pointer) bool {
	p := planFor(a)
	h := newHasher(p, true)
	h.byFields = true
	return p.root.kind == kindOwn && p.root.isSimple() && h.value(p.root, addressOf(a), 0) != h.value(p.root, addressOf(b), 0)
}

// original is a copy of a simple value whose text has been written. Unmarshal may be slow, so the text is only read back
// once the state is no longer locked.
type original struct {
	object
	offset int // of the value in the encoding
}

// compareOriginals orders values that have the same text.
func compareOriginals(a, b original) int {
	h := &hasher{byFields: true, known: map[object]summary{}}
	return cmp.Compare(h.value(a.n, a.p, 0), h.value(b.n, b.p, 0))
}

// keepOriginal copies the value that has been written at an offset.
func (e *encoder) keepOriginal(n *node, p unsafe.Pointer, offset int) {
	copied := reflect.New(n.t).UnsafePointer()
	n.value(copied).Set(n.value(p))
	e.detach(n, copied)
	e.originals = append(e.originals, original{object{n, copied}, offset})
}

// detach gives a shallow copy of a simple value its own copies of whatever a command could still change.
func (e *encoder) detach(n *node, p unsafe.Pointer) {
	switch n.kind {
	case kindOwn:
		e.detach(n.plain, p)
	case kindStruct:
		for _, f := range n.fields {
			e.detach(f.node, unsafe.Add(p, f.offset))
		}
	case kindArray:
		for i := range n.length {
			e.detach(n.elem, n.at(p, i))
		}
	case kindBytes:
		*(*[]byte)(p) = bytes.Clone(*(*[]byte)(p))
	case kindPointer:
		if target := *(*unsafe.Pointer)(p); target != nil {
			copied := reflect.New(n.elem.t).UnsafePointer()
			n.elem.value(copied).Set(n.elem.value(target))
			e.detach(n.elem, copied)
			*(*unsafe.Pointer)(p) = copied
		}
	case kindBinary:
		b, err := n.marshal(p)
		if err == nil {
			n.value(p).SetZero()
			err = n.unmarshal(tagBinary, b, p)
		}
		if err != nil {
			e.fail("%w", err)
		}
	}
}

// corrections returns the content of noteCorrections. All values must have been written.
func (e *encoder) corrections(p *plan) (note []byte) {
	encoded, saving := e.b, e.saving
	e.b = nil
	e.saving = false // notes refer only to the offsets of values
	defer func() { e.b, e.saving = encoded, saving }()

	c := corrector{encoder: e, comparer: newHasher(p, false)}
	c.comparer.byFields = true
	previous := 0
	for _, o := range e.originals {
		back := reflect.New(o.n.t).UnsafePointer()
		if o.n.unmarshal(o.n.methods.tag(), bytes.Clone(textAt(encoded, o.offset)), back) != nil {
			o.n.value(back).SetZero()
		} else if c.same(o.n, o.p, back) {
			continue
		}

		e.b = append(e.b[:0], correctionComplete)
		c.write(o.n, o.p, back)
		note = appendString(binary.AppendUvarint(note, uint64(o.offset-previous)), e.b)
		previous = o.offset
	}
	return note
}

// textAt returns the text that appendOwn has written at an offset.
func textAt(b []byte, offset int) []byte {
	if b[offset] == tagEmpty {
		offset++
	}
	length, size := binary.Uvarint(b[offset+1:])
	return b[offset+1+size:][:length]
}

// corrector writes one correction at a time, as the whole of the encoder's bytes.
type corrector struct {
	*encoder
	comparer *hasher
}

func (c corrector) same(n *node, a, b unsafe.Pointer) bool {
	defer clear(c.comparer.known)
	return c.comparer.value(n, a, 0) == c.comparer.value(n, b, 0)
}

// write appends the parts of the value at p that differ at back.
func (c corrector) write(n *node, p, back unsafe.Pointer) {
	if n.kind == kindOwn {
		n = n.plain
	}

	switch {
	case c.same(n, p, back):
		c.b = append(c.b, tagSame)
		if c.comparer.value(n, p, 0) != 0 {
			c.b[0] = correctionPartial
		}
	case n.kind == kindStruct:
		c.shape(tagStruct, n)
		for _, f := range n.fields {
			c.write(f.node, unsafe.Add(p, f.offset), unsafe.Add(back, f.offset))
		}
	case n.kind == kindArray:
		c.tagged(tagArray, n.length)
		for i := range n.length {
			c.write(n.elem, n.at(p, i), n.at(back, i))
		}
	default:
		c.value(n, p, 0)
	}
}

// readCorrections indexes the content of noteCorrections.
func (d *decoder) readCorrections(note []byte) {
	d.corrections = map[uint64][]byte{}
	offset := uint64(0)
	for d.rest = note; len(d.rest) > 0; {
		offset += d.uvarint()
		correction := d.bytes()
		d.require(len(correction) > 1 && correction[0] <= correctionComplete)
		d.corrections[offset] = correction
	}
}

// correction returns the correction of the value whose tag has just been read, or nil.
func (d *decoder) correction() []byte {
	if d.correcting {
		return nil
	}
	return d.corrections[d.end-uint64(len(d.rest))-1]
}

// correct applies a correction to the value at p. Its type may have changed since, or have lost its methods.
func (d *decoder) correct(correction []byte, n *node, p unsafe.Pointer) {
	rest, extras, objects, later := d.rest, d.extras, len(d.objects), len(d.later)
	d.rest = correction[1:]
	d.extras = nil
	d.correcting = true

	d.value(n, p, 0)
	d.require(len(d.rest) == 0 && len(d.later) == later)

	d.rest = rest
	d.extras = extras
	d.objects = d.objects[:objects] // the pointers of a correction are not numbered
	d.correcting = false
}

// isSame takes a tagSame, if that is next.
func (d *decoder) isSame() bool {
	if !d.correcting || len(d.rest) == 0 || d.rest[0] != tagSame {
		return false
	}
	d.rest = d.rest[1:]
	return true
}
