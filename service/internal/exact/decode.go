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

	"github.com/seaworthy-raft/seaworthy/service/internal/offsets"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Decode replaces *v with the encoded value. After an error, *v is unusable.
//
// What the encoding leaves out keeps the value that it has in *v, also behind pointers, under the same key of a map, and
// at the same index of a slice. Decode copies such objects, and does not change them.
//
// The encoding may come from another type. Fields are matched by their JSON names, and one that *v lacks must be empty.
// A number may change its type if it stays the same, a slice may become an array, and a value other than zero a
// pointer, or the other way round. No input makes Decode panic, or allocate more than a multiple of its length.
func Decode(b []byte, v values.Pointer) error { return DecodeAs(b, v, Reading{}) }

// Reading configures DecodeAs.
type Reading struct {
	// Check, if not nil, gets the JSON that a type's own methods have read. Its error is ignored if the value has the same
	// JSON again, because nothing is lost then.
	Check func(t reflect.Type, text []byte) error
	// SameHash refuses a new tag that changes the Hash of a value; see tagged.go.
	SameHash bool
	// FixedZones gives a time in a zone without a name its offsets.Zone, and applies offsets.Fix to a value that
	// is converted from another type. Only clusters that v0.9.0 has founded set it.
	FixedZones bool
}

// DecodeAs is Decode with options.
func DecodeAs(b []byte, v values.Pointer, r Reading) error {
	return decode(b, planFor(v), addressOf(v), ownCheck{text: r.Check, sameHash: r.SameHash, fixedZones: r.FixedZones})
}

// Verify is Decode for an encoding of the same type. It also checks that each value with its own methods is read as it
// was written.
func Verify(b []byte, v values.Pointer) error {
	return decode(b, planFor(v), addressOf(v), ownCheck{sameBytes: true})
}

// ownCheck says what a decoder checks of a value that its own methods read.
type ownCheck struct {
	text       func(t reflect.Type, text []byte) error // see Reading
	sameHash   bool                                    // likewise
	fixedZones bool                                    // likewise
	sameBytes  bool                                    // see Verify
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
	check    ownCheck
	values   int    // how many more the input can hold
	budget   uint64 // in bytes
	shapes   [][]storedField
	bindings []binding // by node
	cursors  cursors
	objects  []object // n is nil for an object that this type cannot share
	later    []pending
	zones    map[zone]*time.Location
	declared map[string]*time.Location // see declaredZones
	inKey    bool
	zoned    bool // a location has been used since this was cleared
	unshared bool // each time gets a location of its own

	end         uint64 // the offset at which the values end
	extras      []byte // see noteExtras
	lastExtra   uint64
	spareBudget uint64            // in bytes, for the capacity of slices beyond their lengths
	corrections map[uint64][]byte // by the offset of their value
	correcting  bool              // rest is a correction
	tagging     tagging
	// repointed has the sites that were written as a pointer and are read as a value, or the other way round.
	repointed map[site]bool
}

// storedField is a field of a shape. Its outline is empty if the encoding has no notes.
type storedField struct{ name, path, outline string }

// binding holds the field of a node, or nil, for each field of a shape.
type binding struct {
	shape               int
	fields              []*field
	changed, dependency string // see changedPrivate
}

type zone struct {
	kind   byte
	offset int
	name   string
}

var errCorrupt = errors.New("the encoding is corrupt")

func decode(b []byte, p *plan, v unsafe.Pointer, check ownCheck) error {
	repointed := map[site]bool{}
	if err := decodeOnce(b, p, v, check, repointed); err != nil || len(repointed) == 0 {
		return err
	}
	// Without notes, only a value other than zero shows that a site has changed, and zeros may have come before it.
	return decodeOnce(b, p, v, check, repointed)
}

func decodeOnce(b []byte, p *plan, v unsafe.Pointer, check ownCheck, repointed map[site]bool) (err error) {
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
	d := &decoder{rest: b[end:], check: check, values: len(b), budget: bytesFree + bytesPerByte*uint64(len(b)),
		bindings: make([]binding, len(p.nodes)), cursors: make(cursors, len(p.nodes)), objects: []object{root},
		later: []pending{{object: root}}, zones: map[zone]*time.Location{}, declared: declaredZones(p.root, v),
		end: end, repointed: repointed}
	d.spareBudget = 4 * d.budget
	for range d.count() {
		var shape []storedField
		for range d.count() {
			shape = append(shape, storedField{name: string(d.bytes()), path: string(d.bytes())})
		}
		d.shapes = append(d.shapes, shape)
	}
	d.require(len(d.rest) == 0)
	d.readNotes(p.root)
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
	if d.correcting && n.kind == kindOwn {
		n = n.plain
	}

	tag := d.rest[0]
	switch {
	case d.isSame():
		return
	case tag == tagZero && len(d.repointed) > 0 && d.repointed[site{d.at, n}] && !d.inKey:
		d.fail("%w to or from a pointer, so nil and zero would be confused", ErrRetyped)
	case tag == tagZero || n.kind == kindIgnored:
		d.empty(ErrLoss, n.t.String, depth)
		if n.kind != kindIgnored {
			n.value(p).SetZero()
		}
		return
	case n.kind == kindPointer && tag != tagPointer && tag != tagLater && tag != tagAgain:
		d.repointed[site{d.at, n}] = true
		d.value(n.elem, d.allocate(n, p), depth+1)
		return
	case n.kind == kindOwn && n.methods == onlyMarshal && tag == tagStruct:
		d.value(n.plain, p, depth)
		return
	case n.kind == kindOwn && tag >= tagSlice && tag <= tagStruct:
		d.adopt(n, p, depth)
		return
	}
	d.rest = d.rest[1:]
	switch tag {
	case tagSlice, tagArray:
		d.elements(tag, n, p, depth+1)
	case tagMap:
		d.entries(n, p, depth+1)
	case tagStruct:
		d.fields(n, p, depth+1)
	case tagPointer, tagLater, tagAgain:
		d.pointer(tag, n, p, depth+1)
	case tagEmpty:
		correction := d.correction()
		d.own(d.take(1)[0], n, p, true, correction)
	case tagText, tagJSON, tagBinary:
		d.own(tag, n, p, false, d.correction())
	default:
		d.leaf(tag, n, p)
	}
}

func (d *decoder) fields(n *node, p unsafe.Pointer, depth int) {
	d.want(n, n.kind == kindStruct, "a struct")
	shape := d.index(len(d.shapes))
	b := d.bind(n, shape)
	outer := d.at

	for i, f := range b.fields {
		d.at = outer
		switch {
		case d.isSame():
		case b.changed != "" && !d.correcting && strings.HasPrefix(d.shapes[shape][i].path, b.dependency):
			d.empty(ErrDependency, func() string { return n.t.String() + " differs in " + strconv.Quote(b.changed) }, depth)
			if f != nil {
				f.value(unsafe.Add(p, f.offset)).SetZero()
			}
		case f == nil && d.correcting && isTagged(n.t, d.shapes[shape][i].path):
			d.dropText(n, d.shapes[shape][i])
		case f == nil:
			name := d.shapes[shape][i].name
			d.empty(ErrLoss, func() string { return n.t.String() + " lacks the field " + strconv.Quote(name) }, depth)
		default:
			if d.correcting && len(d.rest) > 0 && d.rest[0] != tagStruct && d.rest[0] != tagZero {
				d.tagging.kept[d.tagging.owner] = f.label
			}
			d.at = f
			d.value(f.node, unsafe.Add(p, f.offset), depth)
		}
	}
	d.at = outer
}

func (d *decoder) want(n *node, ok bool, have string) {
	if !ok {
		d.fail("%w: %s does not fit the type %s", ErrRetyped, have, n.t)
	}
}

// empty skips a value for which there is no place, and which must therefore be empty.
func (d *decoder) empty(kind error, why func() string, depth int) {
	d.require(depth <= depthMax+2)
	count, ok := 0, true
	switch tag := d.take(1)[0]; tag {
	case tagZero, tagSame:
	case tagEmpty:
		ok = d.correction() == nil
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
		d.fail("%w: %s", kind, why())
	}
	for range count {
		d.empty(kind, why, depth+1)
	}
}

// bind matches fields by name and path, then by name alone, and then as JSON does, without regard to case.
func (d *decoder) bind(n *node, shape int) binding {
	b := &d.bindings[n.id]
	if b.fields != nil && b.shape == shape {
		return *b
	}
	theirs := d.shapes[shape]
	*b = binding{shape: shape, fields: make([]*field, len(theirs))}
	taken := make([]bool, len(n.fields))
	for _, matches := range []func(a *storedField, b *field) bool{
		func(a *storedField, b *field) bool { return a.name == b.name && a.path == b.path },
		func(a *storedField, b *field) bool { return a.name == b.name },
		func(a *storedField, b *field) bool { return strings.EqualFold(a.name, b.name) },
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

	for i, f := range b.fields {
		if f != nil {
			d.compareOutline(f, f.node, theirs[i].outline)
		}
	}
	b.changed, b.dependency = changedPrivate(n, theirs, b.fields)
	return *b
}

// allocate makes the pointer at p point to a new object. That begins as a copy of the initial one, which may be shared
// with a variable of the program.
func (d *decoder) allocate(n *node, p unsafe.Pointer) unsafe.Pointer {
	d.spend(1, n.elem.size)
	target := reflect.New(n.elem.t).UnsafePointer()
	if initial := *(*unsafe.Pointer)(p); initial != nil {
		n.elem.value(target).Set(n.elem.value(initial))
	}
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
		d.want(n, (n.kind == kindPointer && o.n == n.elem) || (n.kind == kindMap && o.n == n.self), "a shared object of another type")
		if initial := *(*unsafe.Pointer)(p); initial != nil && o.n.kind == kindStruct {
			keepLeftOut(o.n.value(o.p), o.n.value(initial))
		}
		*(*unsafe.Pointer)(p) = o.p
	case n.kind != kindPointer:
		d.want(n, tag == tagPointer, "a long chain of pointers")
		d.objects = append(d.objects, object{nil, p})
		d.repointed[site{d.at, n}] = true
		if len(d.rest) > 0 && d.rest[0] == tagZero { // this zero was not nil
			d.take(1)
			n.value(p).SetZero()
		} else {
			d.value(n, p, depth)
		}
	default:
		o := object{n.elem, d.allocate(n, p)}
		d.objects = append(d.objects, o)
		if tag == tagLater {
			d.later = append(d.later, pending{o, d.place})
		} else {
			d.value(o.n, o.p, depth)
		}
	}
}

// keepLeftOut gives a struct the left-out fields of its initial value, if it was decoded at a place that has none.
func keepLeftOut(decoded, initial reflect.Value) {
	for f, part := range decoded.Fields() {
		from := initial.Field(f.Index[0])
		if isLeftOut(f) && part.IsZero() {
			values.Open(part).Set(values.Open(from))
		} else if !isLeftOut(f) && f.Type.Kind() == reflect.Struct {
			keepLeftOut(part, from)
		}
	}
}

// resize gives the slice at p count new elements, or checks that the array at p has as many. It returns the first.
// spare is the slice's further capacity, which it gets while the budget for that lasts.
func (d *decoder) resize(n *node, p unsafe.Pointer, count int, spare uint64) unsafe.Pointer {
	if n.kind == kindArray || n.kind == kindByteArray {
		if count > n.length {
			d.fail("%w: %d elements do not fit the type %s", ErrRetyped, count, n.t)
		} else if count < n.length {
			n.value(p).SetZero()
		}
		return p
	}
	d.spend(count, n.t.Elem().Size())
	size := max(uint64(n.t.Elem().Size()), 1)
	if spare > min(d.spareBudget, math.MaxInt/2)/size {
		spare = 0
	}
	d.spareBudget -= spare * size

	s := reflect.MakeSlice(n.t, count, count+int(spare))
	reflect.Copy(s, n.value(p))
	n.value(p).Set(s)
	return s.UnsafePointer()
}

func (d *decoder) elements(tag byte, n *node, p unsafe.Pointer, depth int) {
	d.want(n, n.kind == kindSlice || n.kind == kindArray, "a list")
	spare := d.extra()
	count := d.count()
	d.want(n, tag == tagArray || count >= n.length, "a shorter list")
	first := d.resize(n, p, count, spare)
	for i := range count {
		d.value(n.elem, n.at(first, i), depth)
	}
}

func (d *decoder) entries(n *node, p unsafe.Pointer, depth int) {
	d.want(n, n.kind == kindMap, "a map")
	count, c := d.count(), d.cursors.take(n)
	d.spend(count, n.key.size+n.elem.size)
	var initial reflect.Value
	if n.value(p).Len() > 0 {
		initial = reflect.ValueOf(n.value(p).Interface())
	}
	m := reflect.MakeMapWithSize(n.t, count)
	n.value(p).Set(m)
	d.objects = append(d.objects, object{n.self, m.UnsafePointer()})
	for range count {
		d.key(n, c, m, depth)
		c.elems[0].SetZero()
		if initial.IsValid() {
			if element := initial.MapIndex(c.keys[0]); element.IsValid() {
				c.elems[0].Set(element)
			}
		}
		if n.elem.kind == kindStruct && len(n.elem.fields) == 0 && len(d.rest) > 0 && d.rest[0] == tagZero {
			d.fail("%w to a set, which would contain the keys that have zero values", ErrRetyped)
		}
		d.value(n.elem, c.addresses[1][0], depth)
		m.SetMapIndex(c.keys[0], c.elems[0])
	}
	d.cursors.release(c)
	if m.Len() != count {
		d.fail("%w: different keys have the same encoding", ErrLoss)
	}
}

// key reads the next key of m into the cursor. A time shares its location with the other times in the state, so that
// those find it, unless m has a key that differed only in that pointer.
func (d *decoder) key(n *node, c *cursor, m reflect.Value, depth int) {
	rest := d.rest
	values := d.values
	d.inKey = true
	d.zoned = false
	c.keys[0].SetZero()
	d.value(n.key, c.addresses[0][0], depth)
	d.want(n, n.key.t.Kind() < reflect.Array || n.key.kind == kindString || c.keys[0].Comparable(), "a key with a slice or a map")

	if d.zoned && m.MapIndex(c.keys[0]).IsValid() {
		d.rest = rest
		d.values = values
		d.unshared = true
		d.value(n.key, c.addresses[0][0], depth)
		d.unshared = false
	}
	d.inKey = false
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
		spare := d.extra()
		b := d.bytes()
		copy(unsafe.Slice((*byte)(d.resize(n, p, len(b), spare)), len(b)), b)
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

func (d *decoder) time() time.Time {
	seconds, nanoseconds, z := d.varint(), d.uvarint(), zone{kind: d.take(1)[0]}
	d.require(nanoseconds < 1e9 && z.kind <= zoneNamed)
	t := time.Unix(seconds, int64(nanoseconds))
	if z.kind == zoneUTC {
		return t.UTC()
	}
	z.offset, z.name = int(d.varint()), string(d.bytes())
	if l := d.declared[z.name]; l != nil && z.kind != zoneLocal && !d.unshared {
		if _, offset := t.In(l).Zone(); offset == z.offset {
			d.zoned = true
			return t.In(l)
		}
	}
	if z.kind == zoneNamed {
		t = t.In(d.location(zone{kind: zoneNamed, name: z.name}))
	}
	if _, offset := t.Zone(); z.kind == zoneFixed || offset != z.offset { // this machine may have other rules
		t = t.In(d.location(zone{zoneFixed, z.offset, z.name}))
	}
	return t
}

func (d *decoder) location(z zone) *time.Location {
	d.zoned = true
	l := d.zones[z]
	switch {
	case z.kind == zoneFixed && z.name == "" && d.check.fixedZones && !d.unshared:
		return offsets.Zone(z.offset)
	case z.kind == zoneFixed && (l == nil || d.unshared):
		l = time.FixedZone(z.name, z.offset)
	case l == nil:
		var err error
		d.spend(1, 16<<10)
		if l, err = time.LoadLocation(z.name); err != nil {
			d.fail("%.200s; import time/tzdata if this machine lacks the zone", err)
		}
	case d.unshared:
		return new(*l)
	}
	if len(d.zones) < zonesMax && !d.unshared {
		d.zones[z] = l
	}
	return l
}

// own reads a value that its own methods have written. empty says that the text is that of the zero value.
func (d *decoder) own(tag byte, n *node, p unsafe.Pointer, empty bool, correction []byte) {
	d.require(tag >= tagBinary && tag <= tagJSON)
	if tag == tagBinary {
		shape := d.shapes[d.index(len(d.shapes))]
		d.require(len(shape) == 1)
		d.want(n, n.kind == kindBinary && shape[0].name == n.as.String(), shape[0].name)
	}
	if n.t.Kind() == reflect.Interface && n.t.NumMethod() == 0 && correction == nil {
		if t := numberTypes[reflect.Kind(d.extra())]; t != nil {
			number := reflect.New(t)
			d.require(json.Unmarshal(d.bytes(), number.Interface()) == nil)
			n.value(p).Set(number.Elem())
			return
		}
	}
	b := d.bytes()
	d.want(n, tag == tagBinary || n.kind != kindBinary || len(b) <= digitsMax, "a long text")
	n.prepare(b, p)
	err := n.unmarshal(tag, bytes.Clone(b), p)
	if err != nil {
		d.fail("%s cannot be read: %w", n.t, err)
	}
	d.tagging.names = nil
	if correction != nil {
		d.correct(correction, n, p)
		d.checkTags(n, p, b)
	}

	if d.check.sameBytes && n.kind == kindOwn {
		if again, err := n.marshal(p); err != nil || !bytes.Equal(again, b) {
			d.fail("the methods of %s write %.100q, but read that as %.100q", n.t, b, again)
		}
	}
	if tag == tagJSON && !empty {
		d.checkText(n, b, p, d.tagging.names...)
	}
}

// checkText applies Reading.Check to the text from which the value at p has been read. It ignores the members
// for some tagged fields, which hold only masks.
func (d *decoder) checkText(n *node, text []byte, p unsafe.Pointer, tagged ...string) {
	if d.check.text == nil {
		return
	}
	loss := d.check.text(n.t, withoutMembers(text, tagged))
	if loss == nil {
		return
	}

	// An encoding does not name the build that has written it, which may be this one.
	again, err := n.marshal(p)
	if err != nil || !bytes.Equal(again, text) {
		d.fail("%w: in a stored %s, %w", ErrLoss, n.t, loss)
	}
}

// prepare clears the value at p, because encoding/json would merge maps. A struct that has only UnmarshalJSON keeps the
// fields that the text lacks, unless they may have been omitted for being empty.
func (n *node) prepare(text []byte, p unsafe.Pointer) {
	var present map[string]json.RawMessage
	if n.methods != onlyUnmarshal || n.kind != kindOwn || n.plain.kind != kindStruct || n.value(p).IsZero() ||
		json.Unmarshal(text, &present) != nil {
		n.value(p).SetZero()
		return
	}
	for _, f := range n.plain.fields {
		if present[f.name] != nil || f.optional {
			f.value(unsafe.Add(p, f.offset)).SetZero()
		}
	}
}

// adopt reads a value from before its type had methods, and then passes it through them, so that they can complete it.
// They must keep what it has.
func (d *decoder) adopt(n *node, p unsafe.Pointer, depth int) {
	objects, rest := len(d.objects), len(d.rest)
	dropped := d.tagging.count
	d.value(n.plain, p, depth)
	if d.tagging.count > dropped && d.check.sameHash { // a tag inside a type with only UnmarshalJSON makes that count
		d.failForHash(n)
	}

	// The methods would follow a cycle forever, and objects inside the value are about to be replaced.
	h := &hasher{cursors: d.cursors, known: map[object]summary{}}
	_, err := h.root(n.plain, p)
	d.want(n, err == nil && h.steps <= int64(rest)*bytesPerByte && len(d.later) == 1, "a cyclic or very deep value")
	before := d.partHashes(n.plain, p)

	text, err := n.marshal(p)
	d.spend(len(text), 1)
	if err == nil {
		n.prepare(text, p)
		err = n.unmarshal(n.methods.tag(), text, p)
	}
	if err != nil {
		d.fail("%w", err)
	}

	for i, after := range d.partHashes(n.plain, p) {
		switch {
		case before[i] == 0 || before[i] == after:
		case n.plain.kind == kindStruct:
			d.fail("%w: the new methods of %s do not keep the field %q", ErrRetyped, n.t, n.plain.fields[i].name)
		default:
			d.fail("%w: the new methods of %s do not keep a stored value", ErrRetyped, n.t)
		}
	}

	for i := range d.objects[objects:] {
		d.objects[objects+i].n = nil
	}
}

// partHashes returns a hash of each field of a struct, or one of any other value. That of an empty value is zero.
func (d *decoder) partHashes(n *node, p unsafe.Pointer) (sums []uint64) {
	parts := n.fields
	if n.kind != kindStruct {
		parts = []field{{node: n}}
	}

	for _, f := range parts {
		h := &hasher{emptyIsNil: true, byFields: true, cursors: d.cursors, known: map[object]summary{}}
		sum, _ := h.root(f.node, unsafe.Add(p, f.offset)) // a cycle that the methods have built counts as empty
		sums = append(sums, sum)
	}
	return sums
}
