package deep

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// A FieldDifference is a difference with the patterns for Options.Ignore that leave it out.
type FieldDifference struct {
	Difference
	Patterns []string // empty if the difference is in no struct field
}

// DifferingFields is like Diff, but a field of a linked list, a tree or a shared object is one field, however many paths
// lead to it. Its patterns match all those paths. If a field refers to the wrong one of some objects that are also compared
// elsewhere, the difference is in that field, and not in those of the objects.
func DifferingFields(a, b *Node) (fields []FieldDifference) {
	const pathsMax = 64
	d := differ{most: pathsMax, seen: map[[2]*Node]bool{}}
	d.compare(a, b, "", "")

	l := layout{owners: map[string]int{}, parents: map[reflect.Type]map[string]bool{}, references: map[*part]int{}}
	l.addNode(a, "")
	l.addNode(b, "")
	pairs := pairingsOf(a, b)
	for i, difference := range d.found {
		trail := d.trails[i]
		if fields, length, ok := pairs.holder(trail); ok {
			difference.Field = strings.Join(strings.Split(difference.Field, ".")[:fields], ".")
			trail = trail[:length]
		}

		f := FieldDifference{difference, l.patterns(difference.Field, trail)}
		if !slices.ContainsFunc(fields, func(old FieldDifference) bool { return old.Covers(f) }) {
			fields = append(slices.DeleteFunc(fields, f.Covers), f)
		}
	}
	return fields
}

// Covers reports whether the patterns of f match every field that those of other match.
func (f FieldDifference) Covers(other FieldDifference) bool {
	if len(f.Patterns) == 0 || len(other.Patterns) == 0 {
		return len(f.Patterns) == len(other.Patterns)
	}
	return !slices.ContainsFunc(other.Patterns, func(pattern string) bool {
		return !slices.ContainsFunc(f.Patterns, func(own string) bool {
			return own == pattern || strings.HasSuffix(pattern, "."+own)
		})
	})
}

// A layout says how the structs of some values refer to each other.
type layout struct {
	owners     map[string]int                   // by name: the number of struct types with such a field
	parents    map[reflect.Type]map[string]bool // the names of the fields that hold a struct type
	references map[*part]int                    // how often a node is reached, by its first part
}

// addNode adds n, which is the value of the named field or one of its elements.
func (l *layout) addNode(n *Node, field string) {
	if len(n.parts) == 0 {
		return
	}
	if n.shape == shapeStruct {
		l.addType(n.structType, field)
	}
	l.references[&n.parts[0]]++
	if l.references[&n.parts[0]] > 1 {
		return
	}

	for _, p := range n.parts {
		if n.shape == shapeStruct {
			field = p.name
		}
		l.addNode(p.Node, field)
	}
}

// addType adds the struct type t, and those that its fields can hold, because a small value may have none of them yet.
func (l *layout) addType(t reflect.Type, field string) {
	known := l.parents[t] != nil
	if !known {
		l.parents[t] = map[string]bool{}
	}
	l.parents[t][field] = true
	if known {
		return
	}

	for _, f := range infoOf(t).fields {
		l.owners[f.name]++
		if inner := structIn(t.Field(f.index).Type); inner != nil && !f.hidden {
			l.addType(inner, f.name)
		}
	}
}

// structIn returns the ordinary struct type that t is, points to or has as its elements, or nil.
func structIn(t reflect.Type) reflect.Type {
	const depthMax = 8 // A type may be its own element.
	for range depthMax {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			t = t.Elem()
		case reflect.Struct:
			if info := infoOf(t); !info.skipped && info.special == nil {
				return t
			}
		default:
		}
	}
	return nil
}

// patterns returns the patterns for the field at a path. trail has the pairs of nodes that enclose the difference.
//
// A path alone is not enough if a struct on it has other paths too: the walk hashes an object under the first path that
// reaches it, and a recursive type has a new path at each depth. The patterns then begin at the last such struct.
func (l *layout) patterns(path string, trail [][2]*Node) []string {
	if path == "" {
		return nil
	}
	var structs []reflect.Type // structs[i] has the i-th field of the path
	start, shared := 0, false
	for _, pair := range trail {
		shared = shared || l.isShared(pair[0]) || l.isShared(pair[1])
		if pair[0].shape != shapeStruct {
			continue
		}
		t := pair[0].structType
		if shared || slices.Contains(structs, t) || holdsItself(t) {
			start = len(structs)
		}
		structs = append(structs, t)
		shared = false
	}

	names := strings.Split(path, ".")[start:]
	rest := strings.Join(names, ".")
	if l.owners[names[0]] == 1 || (start == 0 && len(names) > 1) {
		return []string{rest}
	}

	// Another type has a field of that name, which must still be compared. The root is in the field "".
	var patterns []string
	for _, parent := range slices.Sorted(maps.Keys(l.parents[structs[start]])) {
		patterns = append(patterns, parent+"."+rest)
	}
	return patterns
}

func (l *layout) isShared(n *Node) bool { return len(n.parts) > 0 && l.references[&n.parts[0]] > 1 }

func holdsItself(t reflect.Type) bool {
	return slices.ContainsFunc(infoOf(t).fields, func(f field) bool { return structIn(t.Field(f.index).Type) == t })
}
