package exact

import (
	"reflect"
	"time"
	"unsafe"
)

// A map compares times by the address of their *time.Location, and a decoder cannot know which one the program uses. So
// a key in a named zone is found after a restore only if the state declares that zone: it holds it in a field that is
// tagged `json:"-"`, which the initial state fills.

const zonedKeyProblem = "a key is a time in the zone %q, and would not be found after a restore, because Go compares " +
	"zones by address; use t.UTC() as the key, or let New put that same *time.Location into a field of the state that is " +
	"tagged `json:\"-\"`"

// declaredZones returns the zones in the fields of the struct at p, and of the structs in it, by name. Such a field may
// also be a slice or a map of zones.
func declaredZones(n *node, p unsafe.Pointer) map[string]*time.Location {
	zones := map[string]*time.Location{}
	zoneType := reflect.TypeFor[*time.Location]()

	var visit func(v reflect.Value, leftOut bool)
	visit = func(v reflect.Value, leftOut bool) {
		switch k := v.Kind(); {
		case k == reflect.Struct && !leftOut:
			for f, part := range v.Fields() {
				visit(part, isLeftOut(f))
			}
		case !leftOut:
		case v.Type() == zoneType && !v.IsNil():
			l := (*time.Location)(v.UnsafePointer())
			zones[l.String()] = l
		case (k == reflect.Slice || k == reflect.Map) && v.Type().Elem() == zoneType:
			for _, element := range v.Seq2() {
				visit(element, true)
			}
		}
	}
	visit(n.value(p), false)
	return zones
}
