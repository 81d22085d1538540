package exact

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"unsafe"
)

// DecodeAll is like Decode, but also fails if an UnmarshalJSON skips a member that has data. It cannot tell that from a
// method that renames the member on purpose, so use it only if T is known to lack a field of the writer's type.
func DecodeAll[T any](b []byte, v *T) error {
	return decode(b, planOf(reflect.TypeFor[T]()), unsafe.Pointer(v), checkMembers)
}

// requireMembers fails unless the value at p, which has been read from text, still writes all members that had data.
func (d *decoder) requireMembers(n *node, p unsafe.Pointer, text []byte) {
	var was, is any
	again, err := n.marshal(p)
	if err != nil || json.Unmarshal(text, &was) != nil || json.Unmarshal(again, &is) != nil {
		return
	}

	if lacksData(was, is) {
		d.fail("%w: the methods of %s skip a field that a later build has filled", ErrLoss, n.t)
	}
}

// lacksData reports whether one JSON value has data at a place where the other has nothing.
func lacksData(was, is any) bool {
	switch was := was.(type) {
	case map[string]any:
		members, _ := is.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(was)) {
			if lacksData(was[name], members[name]) {
				return true
			}
		}
		return false

	case []any:
		elements, _ := is.([]any)
		for i := range was {
			if i >= len(elements) || lacksData(was[i], elements[i]) {
				return true
			}
		}
		return false
	}
	return is == nil && !slices.Contains([]any{nil, false, 0.0, "", "0", "0001-01-01T00:00:00Z"}, was)
}
