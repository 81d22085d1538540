package serversim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// A mistake in the handling of an option stays hidden while no workload uses that option. So a run notes which fields of
// its requests and settings are not zero, and a hunt reports the others.

// Decoder is implemented by a Workload whose commands and queries have one of plan.RequestTypes.
type Decoder interface {
	// Decode passes a command or query that a replica has accepted to [NoteFields]. It must not block or keep data.
	Decode(data []byte)
}

type field struct {
	owner reflect.Type
	index int
}

// fieldSet is the fields that a run has set.
type fieldSet struct {
	mu  sync.Mutex
	set map[field]bool
}

// NoteFields records the exported fields of a struct that are not zero, and those of the structs in them.
func NoteFields[T any](w *World, request *T) {
	w.fields.mu.Lock()
	defer w.fields.mu.Unlock()
	if w.fields.set == nil {
		w.fields.set = map[field]bool{}
	}
	w.fields.note(reflect.ValueOf(request).Elem())
}

func (s *fieldSet) note(v reflect.Value) {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		for i := range v.Len() {
			s.note(v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}

	for i := range v.NumField() {
		f := v.Field(i)
		empty := f.IsZero() || (f.Kind() == reflect.Slice && f.Len() == 0)
		if f.CanInterface() && !empty {
			s.set[field{v.Type(), i}] = true
			s.note(f)
		}
	}
}

// String returns the plan.FieldText of each field.
func (s *fieldSet) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()

	module := strings.TrimSuffix(reflect.TypeFor[core.Change]().PkgPath(), "core")
	texts := map[string]bool{}
	for f := range s.set {
		owner := strings.TrimPrefix(f.owner.PkgPath(), module) + "." + f.owner.Name()
		if slices.Contains(plan.RequestTypes, owner) {
			texts[plan.FieldText(owner+"."+f.owner.Field(f.index).Name)] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(texts)), "")
}

// Requested implements audit.Observer.
func (o *observer) Requested(data []byte, change *core.Change) {
	if change != nil {
		NoteFields(o.world, change)
	} else if decoder, ok := o.world.workload.(Decoder); ok {
		decoder.Decode(data)
	}
}
