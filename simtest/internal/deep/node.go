package deep

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// A Node is a captured value.
type Node struct {
	sum   uint64
	shape shape
	text  string // of a leaf
	typ   string // the dynamic type, if the value was in an interface
	parts []part

	structType reflect.Type // if its shape is shapeStruct
}

type shape uint8

const (
	shapeLeaf shape = iota + 1
	shapeStruct
	shapeList
	shapeMap
)

// A part is a field, an element or a map entry.
type part struct {
	name string
	*Node
}

// Text formats the value much like a Go literal. A text that would exceed about most bytes ends in an ellipsis.
func (n *Node) Text(most int) string {
	var b strings.Builder
	n.write(&b, most)
	if b.Len() <= most {
		return b.String()
	}
	return strings.ToValidUTF8(b.String()[:most], "") + "…"
}

// Whole is like Text, but adds a hash to an abbreviated text, so that different values have different texts.
func (n *Node) Whole(most int) string {
	text := n.Text(most)
	if strings.HasSuffix(text, "…") {
		text += fmt.Sprintf(" (hash %016x)", n.sum)
	}
	return text
}

func (n *Node) write(b *strings.Builder, most int) {
	if n.shape == shapeLeaf {
		b.WriteString(n.text)
		return
	}
	brackets := "{}"
	if n.shape == shapeList {
		brackets = "[]"
	}
	b.WriteByte(brackets[0])
	for i, p := range n.parts {
		if b.Len() > most {
			return
		}
		if i > 0 {
			b.WriteString(", ")
		}
		if n.shape != shapeList {
			b.WriteString(p.name + ": ")
		}
		p.write(b, most)
	}
	b.WriteByte(brackets[1])
}

// Strings calls f once for each string and byte slice in n, and for the keys of its maps. path is as in a Difference.
func (n *Node) Strings(f func(path, value string)) {
	seen := map[*Node]bool{}
	found := func(path, text string) {
		value, err := strconv.Unquote(text)
		if err == nil {
			f(strings.TrimPrefix(path, "."), value)
		}
	}

	var visit func(n *Node, path string)
	visit = func(n *Node, path string) {
		if seen[n] {
			return
		}
		seen[n] = true
		found(path, n.text)
		for _, p := range n.parts {
			if n.shape == shapeStruct {
				visit(p.Node, path+"."+p.name)
				continue
			}
			found(path+"["+p.name+"]", p.name)
			visit(p.Node, path+"["+p.name+"]")
		}
	}
	visit(n, "")
}

// A Difference is a place where two values differ.
type Difference struct {
	Path  string // such as jobs[3].owner; empty for the value as a whole
	Field string // the same without indexes and keys, such as jobs.owner
	A, B  string // the two values there, or Absent
}

// Absent stands for a map entry or an element that one of the values lacks.
const Absent = "absent"

// valueBytes is how much of a value a Difference shows.
const valueBytes = 100

// Diff returns up to most differences between a and b, one per field.
func Diff(a, b *Node, most int) []Difference {
	d := differ{most: most, seen: map[[2]*Node]bool{}}
	d.compare(a, b, "", "")
	return d.found
}

// FirstDifference returns the names of the parts that lead to the first place where a and b differ.
func FirstDifference(a, b *Node) []string {
	if a == nil || b == nil {
		return nil
	}
	one, other := a.partsByName(), b.partsByName()
	for _, p := range slices.Concat(a.parts, b.parts) {
		if x, y := one[p.name], other[p.name]; x.SumAt(nil) != y.SumAt(nil) {
			return append([]string{p.name}, FirstDifference(x, y)...)
		}
	}
	return nil
}

// SumAt returns the hash of the value at a result of FirstDifference, or zero if there is none. n may be nil.
func (n *Node) SumAt(path []string) uint64 {
	switch {
	case n == nil:
		return 0
	case len(path) == 0:
		return n.sum
	}
	return n.partsByName()[path[0]].SumAt(path[1:])
}

func (n *Node) partsByName() map[string]*Node {
	parts := make(map[string]*Node, len(n.parts))
	for _, p := range n.parts {
		parts[p.name] = p.Node
	}
	return parts
}

type differ struct {
	most  int
	seen  map[[2]*Node]bool
	found []Difference

	trail  [][2]*Node   // the values that enclose the current ones, outermost first
	trails [][][2]*Node // the trail of each difference
}

func (d *differ) compare(a, b *Node, path, field string) {
	if len(d.found) == d.most || (a != nil && b != nil && a.sum == b.sum) || d.seen[[2]*Node{a, b}] {
		return
	}
	d.seen[[2]*Node{a, b}] = true
	if a == nil || b == nil || a.shape != b.shape || a.typ != b.typ || a.shape == shapeLeaf || isShortList(a, b) {
		d.add(a, b, path, field)
		return
	}
	before := len(d.found)
	descend := func(name string, a, b *Node, shape shape) {
		if shape == shapeStruct {
			d.compare(a, b, path+"."+name, field+"."+name)
		} else {
			d.compare(a, b, path+"["+name+"]", field)
		}
	}
	d.trail = append(d.trail, [2]*Node{a, b})
	others := b.partsByName()
	for _, p := range a.parts {
		descend(p.name, p.Node, others[p.name], a.shape)
		delete(others, p.name)
	}
	for _, p := range b.parts {
		if others[p.name] != nil {
			descend(p.name, nil, p.Node, b.shape)
		}
	}
	d.trail = d.trail[:len(d.trail)-1]
	if before == 0 && len(d.found) == 0 { // The difference is in keys that print alike.
		d.add(a, b, path, field)
	}
}

// isShortList reports whether two lists are easier to compare as a whole than by their elements.
func isShortList(a, b *Node) bool {
	if a.shape != shapeList || len(a.Text(valueBytes)) > valueBytes || len(b.Text(valueBytes)) > valueBytes {
		return false
	}
	return len(a.parts) != len(b.parts) || a.parts[0].shape == shapeLeaf
}

func (d *differ) add(a, b *Node, path, field string) {
	field = strings.TrimPrefix(field, ".")
	for _, f := range d.found {
		if f.Field == field {
			return
		}
	}
	text := func(n, other *Node) string {
		switch {
		case n == nil:
			return Absent
		case other != nil && n.typ != other.typ && n.typ != "":
			return n.typ + "(" + n.Text(valueBytes) + ")"
		case other != nil && n.shape == shapeLeaf && other.shape == shapeLeaf:
			return Excerpt(n.text, other.text)
		}
		return n.Text(valueBytes)
	}
	d.found = append(d.found, Difference{strings.TrimPrefix(path, "."), field, text(a, b), text(b, a)})
	d.trails = append(d.trails, slices.Clone(d.trail))
}

// Excerpt abbreviates a long text to the part around its first difference from other.
func Excerpt(text, other string) string {
	if len(text) <= valueBytes {
		return text
	}
	at := 0
	for at < min(len(text), len(other)) && text[at] == other[at] {
		at++
	}
	from := max(0, at-valueBytes/2)
	to := min(len(text), from+valueBytes)
	excerpt := strings.ToValidUTF8(text[from:to], "")
	if from > 0 {
		excerpt = "…" + excerpt
	}
	if to < len(text) {
		excerpt += "…"
	}
	return excerpt
}
