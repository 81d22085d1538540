package deep

import (
	"reflect"
	"slices"
	"strings"
)

// An Alias is a pair of fields, as in Difference, through which the same memory is reached. They may be one field,
// such as a map with two keys for one object.
type Alias [2]string

// Aliases returns the aliases in v, in order: pointers to one object or into a field or an element, shared maps, and
// slices that overlap.
func Aliases(v any, o Options) []Alias {
	w := walker{Options: o, sorted: true, places: &places{first: map[reference]string{}}}
	w.walk(reflect.ValueOf(v))
	slices.SortFunc(w.places.aliases, func(a, b Alias) int { return slices.Compare(a[:], b[:]) })
	return w.places.aliases
}

// places remembers the field through which each piece of memory was first reached.
type places struct {
	first   map[reference]string
	aliases []Alias
}

func (p *places) enter(place reference, fields []string) {
	field := strings.Join(fields, ".")
	first, seen := p.first[place]
	if alias := (Alias{min(first, field), max(first, field)}); !seen {
		p.first[place] = field
	} else if !slices.Contains(p.aliases, alias) {
		p.aliases = append(p.aliases, alias)
	}
}

func (p *places) visit(v reflect.Value, fields []string) {
	if v.CanAddr() && v.Type().Size() > 0 {
		p.enter(reference{at: v.Addr().UnsafePointer(), typ: v.Type()}, fields)
	}
	if k := v.Kind(); k == reflect.Map && !v.IsNil() {
		p.enter(reference{v.UnsafePointer(), v.Type(), -1}, fields)
	} else if k == reflect.Slice && v.Cap() > 0 && v.Type().Elem().Size() > 0 { // Slices of one array end alike.
		p.enter(reference{v.Slice(0, v.Cap()).Index(v.Cap() - 1).Addr().UnsafePointer(), v.Type(), -1}, fields)
	}
}
