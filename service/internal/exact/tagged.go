package exact

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"unsafe"
)

// A program that tags a field `json:"-"` gives up the text that a correction has for it. A field that is only missing is
// still a loss, and so is a tagged one outside a correction.

// ErrTagged is the error for a new tag that would do more than drop the text of its field.
var ErrTagged = errors.New("a stored field is now tagged `json:\"-\"`")

// tagging is what a decoder has seen of new tags.
type tagging struct {
	owner *node    // the type whose correction is being read
	names []string // the stored names of the fields that this correction has lost
	count int      // of all dropped texts
	// dropped and kept have, by owner, a field whose text was dropped, and one whose text was restored.
	dropped, kept map[*node]string
}

// isTagged reports whether the struct t has the tag on a field, or on an embedded struct on the path to it.
func isTagged(t reflect.Type, path string) bool {
	for name := range strings.SplitSeq(path, ".") {
		if t.Kind() != reflect.Struct {
			return false
		}
		f, ok := t.FieldByName(name)
		if !ok {
			return false
		}
		if f.Tag.Get("json") == "-" {
			return true
		}
		t = f.Type
	}
	return false
}

// dropText skips the correction of a field of n.
func (d *decoder) dropText(n *node, f storedField) {
	for left := 1; left > 0; left-- {
		switch d.take(1)[0] {
		case tagZero, tagSame:
		case tagString, tagBytes:
			d.bytes()
		case tagPointer:
			left++
		case tagStruct:
			left += len(d.shapes[d.index(len(d.shapes))])
			d.require(left-1 <= len(d.rest))
		default:
			d.require(false)
		}
	}

	d.tagging.count++
	d.tagging.names = append(d.tagging.names, f.name)
	d.tagging.dropped[d.tagging.owner] = n.t.String() + "." + f.path
}

// checkTags checks the value at p, whose correction has just been applied. written is what its methods had written.
func (d *decoder) checkTags(n *node, p unsafe.Pointer, written []byte) {
	dropped, kept := d.tagging.dropped[n], d.tagging.kept[n]
	if dropped != "" && kept != "" { // a type with a tag is not simple, and gets no more corrections
		d.fail("%w (%s), so the next snapshot would also lose %s; tag that field too, or first move its data to a plain "+
			"field", ErrTagged, dropped, kept)
	}

	if len(d.tagging.names) > 0 && d.check.sameHash {
		if again, err := n.marshal(p); err != nil || !bytes.Equal(again, written) {
			d.failForHash(n)
		}
	}
}

func (d *decoder) failForHash(n *node) {
	d.fail("%w, which changes the digest of %s; raise Service.Version in the build that adds the tag", ErrTagged, n.t)
}

// withoutMembers returns a JSON object without some members, and any other text as it is.
func withoutMembers(text []byte, names []string) []byte {
	var object map[string]json.RawMessage
	if len(names) == 0 || json.Unmarshal(text, &object) != nil {
		return text
	}
	for _, name := range names {
		delete(object, name)
	}
	text, _ = json.Marshal(object) // its parts are valid JSON
	return text
}
