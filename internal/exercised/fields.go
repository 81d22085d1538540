// Package exercised tracks which fields of the core's and the replica's API a simulated run has set. A mistake in the
// handling of an option stays hidden while no run uses that option, so a hunt reports the others. It does the same
// for the steps of a schedule.
package exercised

import (
	"path"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// types are those through which a host configures a replica, or asks something of it.
var types = []reflect.Type{
	reflect.TypeFor[core.Change](),
	reflect.TypeFor[core.Config](),
	reflect.TypeFor[core.Input](),
	reflect.TypeFor[core.Limits](),
	reflect.TypeFor[core.Operation](),
	reflect.TypeFor[core.Settings](),
	reflect.TypeFor[replica.Fetch](),
	reflect.TypeFor[replica.Options](),
	reflect.TypeFor[replica.Retention](),
	reflect.TypeFor[replica.SnapshotRequest](),
}

// Fields has the names of the tracked fields, such as "core.Change.IfSet". It must not be modified. firstField holds
// the position in Fields at which each type begins.
var Fields, firstField = listFields()

func listFields() (names []string, first map[reflect.Type]int) {
	first = map[reflect.Type]int{}
	for _, t := range types {
		first[t] = len(names)
		for f := range t.Fields() {
			names = append(names, path.Base(t.PkgPath())+"."+t.Name()+"."+f.Name)
		}
	}
	return names, first
}

// A Set holds the fields that a run has set. The zero value is empty.
type Set struct{ has []bool }

// Note adds the fields of *v that are not zero, and those of the tracked structs in them.
func Note[T any](s *Set, v *T) {
	if s.has == nil {
		s.has = make([]bool, len(Fields))
	}
	s.note(reflect.ValueOf(v).Elem())
}

func (s *Set) note(v reflect.Value) {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		for i := range v.Len() {
			s.note(v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}
	first, tracked := firstField[v.Type()]
	if !tracked {
		return
	}

	for i := range v.NumField() {
		f := v.Field(i)
		empty := f.IsZero() || (f.Kind() == reflect.Slice && f.Len() == 0)
		if !empty {
			s.has[first+i] = true
			s.note(f)
		}
	}
}

// Names returns the fields in the set, in the order of Fields.
func (s *Set) Names() []string {
	names := make([]string, 0, len(s.has))
	for i, has := range s.has {
		if has {
			names = append(names, Fields[i])
		}
	}
	return names
}
