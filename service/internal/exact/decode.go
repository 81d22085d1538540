package exact

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Decode replaces *v with the encoded value. After an error, *v is unusable.
//
// The encoding may come from another type. Fields are matched by their JSON names. One that the encoding lacks keeps its
// value, and one that T lacks must be empty. A number may change its type if it fits, a slice may become an array, and a
// value a pointer, or the other way round. No input makes Decode panic, or allocate more than a multiple of its length.
func Decode[T any](b []byte, v *T) error {
	return decode(b, planOf(reflect.TypeFor[T]()), unsafe.Pointer(v), false)
}

// Verify is Decode for an encoding of a T. It also checks that each value with its own methods is read as it was written.
func Verify[T any](b []byte, v *T) error {
	return decode(b, planOf(reflect.TypeFor[T]()), unsafe.Pointer(v), true)
}

// A decoder may allocate bytesFree, and bytesPerByte for each byte of input. Zero values take one byte, and fields that
// are left out take none.
const (
	bytesFree    = 64 << 20
	bytesPerByte = 256
	digitsMax    = 4096 // of a text that becomes a number of package big, which takes quadratic time
	zonesMax     = 4096
)

type decoder struct {
	place
	rest     []byte
	verify   bool
	values   int    // how many more the input can hold
	budget   uint64 // in bytes
	shapes   [][]field
	bindings []binding // by node
	cursors  cursors
	objects  []object // n is nil for an object that this type cannot share
	later    []pending
	zones    map[zone]*time.Location
	inKey    bool
}

// binding holds the field of a node, or nil, for each field of a shape.
type binding struct {
	shape  int
	fields []*field
}

type zone struct {
	kind   byte
	offset int
	name   string
}

var errCorrupt = errors.New("the encoding is corrupt")

func decode(b []byte, p *plan, v unsafe.Pointer, verify bool) (err error) {
	defer catch(&err)
	const start = len(Magic) + 8
	if len(b) < start || string(b[:len(Magic)]) != Magic {
		return errCorrupt
	}
	end := binary.LittleEndian.Uint64(b[len(Magic):])
	if end < uint64(start) || end > uint64(len(b)) {
		return errCorrupt
	}
	root := object{p.root, v}
	d := &decoder{rest: b[end:], verify: verify, values: len(b), budget: bytesFree + bytesPerByte*uint64(len(b)),
		bindings: make([]binding, len(p.nodes)), cursors: make(cursors, len(p.nodes)), objects: []object{root},
		later: []pending{{object: root}}, zones: map[zone]*time.Location{}}
	for range d.count() {
		var shape []field
		for range d.count() {
			shape = append(shape, field{name: string(d.bytes()), path: string(d.bytes())})
		}
		d.shapes = append(d.shapes, shape)
	}
	d.require(len(d.rest) == 0)
	for d.rest = b[start:end]; len(d.later) > 0; d.later = d.later[1:] {
		d.place = d.later[0].place
		d.value(d.later[0].n, d.later[0].p, 0)
	}
	d.require(len(d.rest) == 0)
	return nil
}

func (d *decoder) require(ok bool) {
	if !ok {
		d.fail("%w", errCorrupt)
	}
}

func (d *decoder) take(n uint64) (b []byte) {
	d.require(n <= uint64(len(d.rest)))
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

func (d *decoder) uvarint() uint64 {
	x, n := binary.Uvarint(d.rest)
	d.require(n > 0)
	d.rest = d.rest[n:]
	return x
}

func (d *decoder) varint() int64 {
	x := d.uvarint()
	return int64(x>>1) ^ -int64(x&1)
}

func (d *decoder) bytes() []byte { return d.take(d.uvarint()) }

// count reads a number of values. Each takes a byte, so all counts together cannot exceed the input.
func (d *decoder) count() int {
	n := d.uvarint()
	d.require(n <= uint64(min(d.values, len(d.rest))))
	d.values -= int(n)
	return int(n)
}

func (d *decoder) index(limit int) int {
	i := d.uvarint()
	d.require(i < uint64(limit))
	return int(i)
}

func (d *decoder) spend(count int, size uintptr) {
	if size > 0 && uint64(count) > d.budget/uint64(size) {
		d.fail("the value needs more than %d times the memory of its encoding", bytesPerByte)
	}
	d.budget -= uint64(count) * uint64(size)
}

func (d *decoder) value(n *node, p unsafe.Pointer, depth int) {
	d.require(depth <= depthMax+2 && len(d.rest) > 0)
	tag := d.rest[0]
	switch {
	case tag == tagZero || n.kind == kindIgnored:
		if d.empty(n.t.String, depth); n.kind != kindIgnored {
			n.value(p).SetZero()
		}
		return
	case n.kind == kindPointer && tag != tagPointer && tag != tagLater && tag != tagAgain:
		d.value(n.elem, d.allocate(n, p), depth+1)
		return
	case n.kind == kindOwn && tag >= tagSlice && tag <= tagStruct:
		d.adopt(n, p, depth)
		return
	}
	switch d.rest = d.rest[1:]; tag {
	case tagSlice, tagArray:
		d.elements(n, p, depth+1)
	case tagMap:
		d.entries(n, p, depth+1)
	case tagStruct:
		d.want(n, n.kind == kindStruct, "a struct")
		shape, outer := d.index(len(d.shapes)), d.at
		for i, f := range d.bind(n, shape) {
			if f == nil {
				d.at = outer
				d.empty(func() string { return n.t.String() + " lacks the field " + strconv.Quote(d.shapes[shape][i].name) }, depth+1)
			} else {
				d.at = f
				d.value(f.node, unsafe.Add(p, f.offset), depth+1)
			}
		}
		d.at = outer
	case tagPointer, tagLater, tagAgain:
		d.pointer(tag, n, p, depth+1)
	case tagEmpty:
		d.own(d.take(1)[0], n, p)
	case tagText, tagJSON, tagBinary:
		d.own(tag, n, p)
	default:
		d.leaf(tag, n, p)
	}
}

func (d *decoder) want(n *node, ok bool, have string) {
	if !ok {
		d.fail("%s does not fit the type %s", have, n.t)
	}
}

// ErrLoss is the error for data in a field that the type lacks.
var ErrLoss = errors.New("data would be lost")

// empty skips a value for which there is no place, and which must therefore be empty.
func (d *decoder) empty(why func() string, depth int) {
	d.require(depth <= depthMax+2)
	count, ok := 0, true
	switch tag := d.take(1)[0]; tag {
	case tagZero:
	case tagEmpty:
		d.take(1)
		d.bytes()
	case tagMap:
		d.objects = append(d.objects, object{})
		fallthrough
	case tagBytes, tagSlice:
		ok = d.uvarint() == 0
	case tagArray:
		count = d.count()
	case tagStruct:
		count = len(d.shapes[d.index(len(d.shapes))])
	case tagAgain:
		o := d.objects[d.index(len(d.objects))]
		ok = o.p == nil
	default:
		ok = false
	}
	if !ok {
		d.fail("%w: %s", ErrLoss, why())
	}
	for range count {
		d.empty(why, depth+1)
	}
}

// bind matches fields by name and path, then by name alone, and then as JSON does, without regard to case.
func (d *decoder) bind(n *node, shape int) []*field {
	b := &d.bindings[n.id]
	if b.fields != nil && b.shape == shape {
		return b.fields
	}
	theirs := d.shapes[shape]
	*b = binding{shape, make([]*field, len(theirs))}
	taken := make([]bool, len(n.fields))
	for _, matches := range []func(a, b *field) bool{
		func(a, b *field) bool { return a.name == b.name && a.path == b.path },
		func(a, b *field) bool { return a.name == b.name },
		func(a, b *field) bool { return strings.EqualFold(a.name, b.name) },
	} {
		// Of several fields with one name, the least deeply embedded comes first.
		for i := range theirs {
			best := -1
			for j := range n.fields {
				if f := &n.fields[j]; b.fields[i] == nil && !taken[j] && matches(&theirs[i], f) &&
					(best < 0 || strings.Count(f.path, ".") < strings.Count(n.fields[best].path, ".")) {
					best = j
				}
			}
			if best >= 0 {
				b.fields[i], taken[best] = &n.fields[best], true
			}
		}
	}
	return b.fields
}

func (d *decoder) allocate(n *node, p unsafe.Pointer) unsafe.Pointer {
	d.spend(1, n.elem.size)
	target := reflect.New(n.elem.t).UnsafePointer()
	*(*unsafe.Pointer)(p) = target
	return target
}

func (d *decoder) pointer(tag byte, n *node, p unsafe.Pointer, depth int) {
	switch {
	case tag == tagAgain:
		o := d.objects[d.index(len(d.objects))]
		if o.p == nil && n.kind == kindMap { // an empty map, whose first field this type lacks
			n.value(p).Set(reflect.MakeMap(n.t))
			return
		}
		d.want(n, n.kind == kindPointer && o.n == n.elem || n.kind == kindMap && o.n == n.self, "a shared object of another type")
		*(*unsafe.Pointer)(p) = o.p
	case n.kind != kindPointer:
		d.want(n, tag == tagPointer, "a long chain of pointers")
		d.objects = append(d.objects, object{nil, p})
		d.value(n, p, depth)
	default:
		o := object{n.elem, d.allocate(n, p)}
		if d.objects = append(d.objects, o); tag == tagLater {
			d.later = append(d.later, pending{o, d.place})
		} else {
			d.value(o.n, o.p, depth)
		}
	}
}

// resize gives the slice at p count new elements, or checks that the array at p has as many. It returns the first.
func (d *decoder) resize(n *node, p unsafe.Pointer, count int) unsafe.Pointer {
	if n.kind == kindArray || n.kind == kindByteArray {
		if count > n.length {
			d.fail("%w: %d elements do not fit the type %s", ErrLoss, count, n.t)
		} else if count < n.length {
			n.value(p).SetZero()
		}
		return p
	}
	d.spend(count, n.t.Elem().Size())
	s := reflect.MakeSlice(n.t, count, count)
	n.value(p).Set(s)
	return s.UnsafePointer()
}

func (d *decoder) elements(n *node, p unsafe.Pointer, depth int) {
	d.want(n, n.kind == kindSlice || n.kind == kindArray, "a list")
	count := d.count()
	first := d.resize(n, p, count)
	for i := range count {
		d.value(n.elem, n.at(first, i), depth)
	}
}

func (d *decoder) entries(n *node, p unsafe.Pointer, depth int) {
	d.want(n, n.kind == kindMap, "a map")
	count, c := d.count(), d.cursors.take(n)
	d.spend(count, n.key.size+n.elem.size)
	m := reflect.MakeMapWithSize(n.t, count)
	n.value(p).Set(m)
	d.objects = append(d.objects, object{n.self, m.UnsafePointer()})
	for range count {
		c.keys[0].SetZero()
		c.elems[0].SetZero()
		d.inKey = true
		d.value(n.key, c.addresses[0][0], depth)
		d.inKey = false
		d.value(n.elem, c.addresses[1][0], depth)
		d.want(n, n.key.t.Kind() < reflect.Array || n.key.kind == kindString || c.keys[0].Comparable(), "a key with a slice or a map")
		m.SetMapIndex(c.keys[0], c.elems[0])
	}
	if d.cursors.release(c); m.Len() != count {
		d.fail("%w: different keys have the same encoding", ErrLoss)
	}
}

func (d *decoder) leaf(tag byte, n *node, p unsafe.Pointer) {
	switch tag {
	case tagTrue:
		if n.kind != kindBool || !n.setBits(p, 1) {
			convert(d, true, n, p)
		}
	case tagInt:
		if x := d.varint(); n.kind != kindInt || !n.setBits(p, uint64(x)) {
			convert(d, x, n, p)
		}
	case tagUint:
		if x := d.uvarint(); n.kind != kindUint || !n.setBits(p, x) {
			convert(d, x, n, p)
		}
	case tagFloat32:
		if x := binary.LittleEndian.Uint32(d.take(4)); n.kind != kindFloat || n.size != 4 || !n.setBits(p, uint64(x)) {
			d.float(float64(math.Float32frombits(x)), n, p)
		}
	case tagFloat64:
		d.float(math.Float64frombits(binary.LittleEndian.Uint64(d.take(8))), n, p)
	case tagString:
		if s := string(d.bytes()); n.kind == kindString {
			*(*string)(p) = s
		} else {
			d.want(n, utf8.ValidString(s) && n.kind != kindBytes && (n.kind != kindBinary || len(s) <= digitsMax), "a string")
			convert(d, s, n, p)
		}
	case tagBytes:
		d.want(n, n.kind == kindBytes || n.kind == kindByteArray, "a list of bytes")
		b := d.bytes()
		copy(unsafe.Slice((*byte)(d.resize(n, p, len(b))), len(b)), b)
	case tagTime:
		if t := d.time(); n.kind == kindTime {
			*(*time.Time)(p) = t
		} else {
			convert(d, t, n, p)
		}
	default:
		d.require(false)
	}
}

func (d *decoder) float(x float64, n *node, p unsafe.Pointer) {
	switch {
	case n.kind != kindFloat:
		convert(d, x, n, p)
	case n.size == 8:
		*(*float64)(p) = x
	default:
		d.want(n, float64(float32(x)) == x || math.IsNaN(x), "a float64")
		*(*float32)(p) = float32(x)
	}
}

// convert stores a value in a field whose type has changed, if JSON can do that.
func convert[T bool | int64 | uint64 | float64 | string | time.Time](d *decoder, x T, n *node, p unsafe.Pointer) {
	text, err := json.Marshal(x)
	if n.value(p).SetZero(); err == nil {
		err = n.unmarshal(tagJSON, text, p)
	}
	if err != nil {
		d.fail("%w", err)
	}
}

func (d *decoder) time() time.Time {
	seconds, nanoseconds, z := d.varint(), d.uvarint(), zone{kind: d.take(1)[0]}
	d.require(nanoseconds < 1e9 && z.kind <= zoneNamed)
	t := time.Unix(seconds, int64(nanoseconds))
	if z.kind == zoneUTC {
		return t.UTC()
	}
	z.offset, z.name = int(d.varint()), string(d.bytes())
	if z.kind == zoneNamed {
		t = t.In(d.location(zone{kind: zoneNamed, name: z.name}))
	}
	if _, offset := t.Zone(); z.kind == zoneFixed || offset != z.offset { // this machine may have other rules
		t = t.In(d.location(zone{zoneFixed, z.offset, z.name}))
	}
	return t
}

// location does not share locations between keys, because keys that differ only in that pointer must stay apart.
func (d *decoder) location(z zone) *time.Location {
	l := d.zones[z]
	switch {
	case z.kind == zoneFixed && (l == nil || d.inKey):
		l = time.FixedZone(z.name, z.offset)
	case l == nil:
		var err error
		d.spend(1, 16<<10)
		if l, err = time.LoadLocation(z.name); err != nil {
			d.fail("%.200s; import time/tzdata if this machine lacks the zone", err)
		}
	case d.inKey:
		return new(*l)
	}
	if len(d.zones) < zonesMax {
		d.zones[z] = l
	}
	return l
}

// own reads a value that its own methods have written.
func (d *decoder) own(tag byte, n *node, p unsafe.Pointer) {
	if d.require(tag >= tagBinary && tag <= tagJSON); tag == tagBinary {
		shape := d.shapes[d.index(len(d.shapes))]
		d.require(len(shape) == 1)
		d.want(n, n.kind == kindBinary && shape[0].name == n.as.String(), shape[0].name)
	}
	b := d.bytes()
	d.want(n, tag == tagBinary || n.kind != kindBinary || len(b) <= digitsMax, "a long text")
	n.prepare(b, p)
	if err := n.unmarshal(tag, bytes.Clone(b), p); err != nil {
		d.fail("%s cannot be read: %w", n.t, err)
	}
	if d.verify && n.kind == kindOwn {
		if again, err := n.marshal(p); err != nil || !bytes.Equal(again, b) {
			d.fail("the methods of %s write %.100q, but read that as %.100q", n.t, b, again)
		}
	}
}

// prepare clears the value at p, because encoding/json would merge maps. A struct that has only UnmarshalJSON keeps the
// fields that the text lacks.
func (n *node) prepare(text []byte, p unsafe.Pointer) {
	var present map[string]json.RawMessage
	if n.methods != onlyUnmarshal || n.kind != kindOwn || n.plain.kind != kindStruct || n.value(p).IsZero() ||
		json.Unmarshal(text, &present) != nil {
		n.value(p).SetZero()
		return
	}
	for _, f := range n.plain.fields {
		if present[f.name] != nil {
			f.value(unsafe.Add(p, f.offset)).SetZero()
		}
	}
}

// adopt reads a value from before its type had methods, and then passes it through them, so that they can complete it.
func (d *decoder) adopt(n *node, p unsafe.Pointer, depth int) {
	objects, rest := len(d.objects), len(d.rest)
	d.value(n.plain, p, depth)
	// The methods would follow a cycle forever, and objects inside the value are about to be replaced.
	h := &hasher{cursors: d.cursors, known: map[object]summary{}}
	_, err := h.root(n.plain, p)
	d.want(n, err == nil && h.steps <= int64(rest)*bytesPerByte && len(d.later) == 1, "a cyclic or very deep value")
	text, err := n.marshal(p)
	if d.spend(len(text), 1); err == nil {
		n.prepare(text, p)
		err = n.unmarshal(n.methods.tag(), text, p)
	}
	if err != nil {
		d.fail("%w", err)
	}
	for i := range d.objects[objects:] {
		d.objects[objects+i].n = nil
	}
}
