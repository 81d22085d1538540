package values

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Member is an exported field of a struct, or of a struct that it embeds.
type Member struct {
	Name     string // in JSON
	Path     string // the Go names, through the embedded structs
	Index    []int
	Type     reflect.Type
	OmitZero bool
	// Ambiguous is set if another member has an equal claim to the name, so that encoding/json drops both.
	Ambiguous bool

	tagged  bool
	tag     string
	options []string
}

// Members returns the members of a struct, without those that a tag or another member hides. It ignores the struct's
// methods. Any other type has no members. The result must not be modified.
var Members = Cached(findMembers)

func findMembers(t reflect.Type) []Member {
	if t.Kind() != reflect.Struct {
		return nil
	}
	all := appendMembers(nil, []reflect.Type{t}, "", nil)
	var visible []Member
	for _, m := range all {
		hidden := false
		for _, rival := range all {
			if rival.Name == m.Name && rival.Path != m.Path {
				hidden = hidden || rival.rank() < m.rank() || (rival.rank() == m.rank() && rival.isPlaceholder())
				m.Ambiguous = m.Ambiguous || rival.rank() == m.rank()
			}
		}
		if !hidden {
			visible = append(visible, m)
		}
	}
	return visible
}

// memberNamed returns the member that encoding/json chooses for a name, or nil. An ambiguous member goes by its path.
func memberNamed(members []Member, name string) *Member {
	i := slices.IndexFunc(members, func(m Member) bool { return stepName(&m) == name })
	if i < 0 {
		i = slices.IndexFunc(members, func(m Member) bool { return strings.EqualFold(m.Name, name) })
	}
	if i < 0 {
		return nil
	}
	return &members[i]
}

// omits reports whether an option leaves out the member with this value. v must have an address.
func (m *Member) omits(v reflect.Value) bool {
	if m.OmitZero && isZero(v) {
		return true
	}
	omitEmpty := slices.Contains(m.options, "omitempty")
	switch v.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice, reflect.String:
		return omitEmpty && v.Len() == 0
	}
	return omitEmpty && v.Kind() != reflect.Struct && v.IsZero()
}

// isZero is the test of the option omitzero. v must have an address.
func isZero(v reflect.Value) bool {
	if v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		if own, ok := reflect.TypeAssert[zeroer](v.Addr()); ok {
			return own.IsZero()
		}
	}
	if v.IsZero() {
		return true
	}
	return v.Type().Implements(reflect.TypeFor[zeroer]()) && v.Interface().(zeroer).IsZero()
}

type zeroer interface{ IsZero() bool }

// isQuoted reports whether the member has the option "string", and that has an effect on its type.
func (m *Member) isQuoted() bool {
	t := m.Type
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		t = t.Elem()
	}
	return slices.Contains(m.options, "string") && !EncodesItself(t) &&
		(t.Kind() == reflect.Bool || t.Kind() == reflect.String || isNumber(t))
}

// isPlaceholder reports whether a member has a type such as *struct{}, whose purpose is to hide another of its name.
func (m *Member) isPlaceholder() bool { return dereference(m.Type).Size() == 0 }

// rank is lowest for the member that encoding/json prefers: the least deeply embedded, and then the one with a tag.
func (m *Member) rank() int {
	if m.tagged {
		return 2*len(m.Index) - 1
	}
	return 2 * len(m.Index)
}

// appendMembers appends the members of the last struct in chain, where each struct embeds the next.
func appendMembers(all []Member, chain []reflect.Type, prefix string, index []int) []Member {
	for f := range chain[len(chain)-1].Fields() {
		tag := f.Tag.Get("json")
		parts := strings.Split(tag, ",")
		if strings.ContainsFunc(parts[0], invalidInName) {
			parts[0] = ""
		}
		inner := dereference(f.Type)
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		at := slices.Concat(index, f.Index)

		switch {
		case tag == "-" || (!f.IsExported() && !embedded):
		case !embedded || parts[0] != "":
			all = append(all, Member{Name: cmp.Or(parts[0], f.Name), Path: prefix + f.Name, Index: at, Type: f.Type,
				OmitZero: slices.Contains(parts[1:], "omitzero"), tag: tag, options: parts[1:], tagged: parts[0] != ""})
		case !slices.Contains(chain, inner):
			all = appendMembers(all, append(chain, inner), prefix+f.Name+".", at)
		}
	}
	return all
}
