package exact

import (
	"fmt"
	"time"
	"unsafe"
)

// An encoding is:
//
//	Magic u64(offset of shapes) value value... shapes
//	shapes:  uvarint(count), then for each: uvarint(fields), then for each: string(name) string(path)
//	string:  uvarint(len) bytes
//
// The first value is the root. Each further one belongs to a tagLater, in order. A value is a tag and what the tag's
// comment says. Values describe themselves, so a reader needs no more than its own type.
//
// The last shape may hold notes; see notes.go.
//
// The root is object 0. Each tagPointer, tagLater and tagMap begins the next object.
const (
	tagZero    = iota // false, 0, "", nil, or another zero value
	tagTrue           //
	tagInt            // varint
	tagUint           // uvarint
	tagFloat32        // u32
	tagFloat64        // u64
	tagString         // string
	tagBytes          // string
	tagSlice          // uvarint(count) value...
	tagArray          // uvarint(count) value...
	tagMap            // uvarint(count), then for each: key value
	tagStruct         // uvarint(shape), then a value for each field of the shape
	tagPointer        // value
	tagLater          // a pointer whose value follows the root, so that a long chain needs no deep stack
	tagAgain          // uvarint(object)
	tagTime           // varint(Unix seconds) uvarint(nanoseconds) zone; unless UTC: varint(offset) string(name)
	tagBinary         // uvarint(shape) string; the shape has one field, with the name of the type
	tagText           // string
	tagJSON           // string
	tagEmpty          // precedes a tagText or a tagJSON that stands for the zero value
	tagSame           // in a correction: the part is as the methods have restored it
)

// Magic begins every encoding. No JSON text begins with it.
const Magic = "\x00SWX\x01"

const (
	zoneUTC = iota
	zoneLocal
	zoneFixed
	zoneNamed
)

// zoneOf describes the zone of t. The name of the local zone depends on the machine, and is left out.
func zoneOf(t *time.Time) (zone byte, offset int, name string) {
	l := t.Location()
	if l == time.UTC {
		return zoneUTC, 0, ""
	}
	short, offset := t.Zone()
	if l == time.Local {
		return zoneLocal, offset, ""
	}
	if start, end := t.ZoneBounds(); start.IsZero() && end.IsZero() && short == l.String() {
		return zoneFixed, offset, short
	}
	return zoneNamed, offset, l.String()
}

const (
	// depthMax bounds the stack. Only slices and maps can reach it, because pointers begin again from depthLater on.
	depthMax   = 100_000
	depthLater = 1000
)

// object is a map, or what a pointer points to.
type object struct {
	n *node
	p unsafe.Pointer
}

// place is the field that is being visited.
type place struct{ at *field }

// failure ends a walk through a panic.
type failure struct{ error }

func (p *place) fail(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	if p.at != nil {
		err = fmt.Errorf("field %s: %w", p.at.label, err)
	}
	panic(failure{err})
}

func catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case failure:
		*err = p.error
	default:
		panic(p)
	}
}
