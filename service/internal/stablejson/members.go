package stablejson

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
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

	tagged bool
}

var members sync.Map // of []Member, by reflect.Type

// Members returns the members of a struct, without those that a tag or another member hides. It ignores the struct's
// methods. The result must not be modified.
func Members(t reflect.Type) []Member {
	if known, ok := members.Load(t); ok {
		return known.([]Member)
	}

	all := appendMembers(nil, []reflect.Type{t}, "", nil)
	var visible []Member
	for _, m := range all {
		hidden := false
		for _, rival := range all {
			if rival.Name == m.Name && rival.Path != m.Path {
				hidden = hidden || rival.rank() < m.rank() || rival.rank() == m.rank() && rival.isPlaceholder()
				m.Ambiguous = m.Ambiguous || rival.rank() == m.rank()
			}
		}
		if !hidden {
			visible = append(visible, m)
		}
	}
	members.Store(t, visible)
	return visible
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
		inner := dereference(f.Type)
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		at := slices.Concat(index, f.Index)

		switch {
		case tag == "-" || !f.IsExported() && !embedded:
		case !embedded || parts[0] != "":
			all = append(all, Member{Name: cmp.Or(parts[0], f.Name), Path: prefix + f.Name, Index: at, Type: f.Type,
				OmitZero: slices.Contains(parts[1:], "omitzero"), tagged: parts[0] != ""})
		case !slices.Contains(chain, inner):
			all = appendMembers(all, append(chain, inner), prefix+f.Name+".", at)
		}
	}
	return all
}
