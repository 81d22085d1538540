package probe

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A mistake in a part of the API stays hidden while no workload uses that part. So a run notes what it uses, and a hunt
// reports the rest.

var (
	uses      sync.Map // has the names as its keys
	setFields sync.Map // has a field as each key
	sentinels []sentinel
)

type field struct {
	owner reflect.Type
	index int
}

type sentinel struct {
	name string
	err  error
}

// Use records that the run has called a function, a route or a command.
func Use(name string) {
	if _, known := uses.Load(name); !known { // Load takes no lock
		uses.Store(name, true)
	}
}

// DeclareError makes an exported error known. Only an init function may call it.
func DeclareError(name string, err error) { sentinels = append(sentinels, sentinel{name, err}) }

// UseError records the declared errors that the result of an exported function matches.
func UseError(result *error) {
	if *result == nil {
		return
	}
	for _, s := range sentinels {
		if errors.Is(*result, s.err) {
			Use(s.name)
		}
	}
}

// UseFields records the exported fields of a struct that are not zero, and those of the structs in them.
func UseFields[T any](request *T) { useFields(reflect.ValueOf(request).Elem()) }

func useFields(v reflect.Value) {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		for i := range v.Len() {
			useFields(v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}

	for i := range v.NumField() {
		f := v.Field(i)
		if !f.CanInterface() || f.IsZero() || (f.Kind() == reflect.Slice && f.Len() == 0) {
			continue
		}
		if _, known := setFields.Load(field{v.Type(), i}); !known {
			setFields.Store(field{v.Type(), i}, true)
		}
		useFields(f)
	}
}

// Module begins the import paths of this module's packages.
var Module = strings.TrimSuffix(reflect.TypeFor[field]().PkgPath(), "internal/verify/serversim/probe")

// Uses returns the sorted names of all that was used. That of a field is its package's directory, its type and its own
// name, joined by dots.
func Uses() (names []string) {
	for name := range uses.Range {
		names = append(names, name.(string))
	}
	for key := range setFields.Range {
		f := key.(field)
		names = append(names, strings.TrimPrefix(f.owner.PkgPath(), Module)+"."+f.owner.Name()+"."+f.owner.Field(f.index).Name)
	}
	slices.Sort(names)
	return names
}
