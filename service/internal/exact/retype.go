package exact

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/offsets"
)

// This file has the rules for reading what another type has written. Its errors never quote a value, which may be
// secret.

var (
	// ErrLoss is the error for data in a field that the type lacks.
	ErrLoss = errors.New("data would be lost")
	// ErrRetyped is the error for a value that the new type of its field would not keep.
	ErrRetyped = errors.New("its type has changed")
	// ErrDependency is the error for data in a type of another module whose private fields have changed.
	ErrDependency = errors.New("the private fields of a dependency have changed")
)

// site is a type within a field, or within the root if the field is nil.
type site struct {
	at *field
	n  *node
}

// compareOutline finds the types within n that have become pointers, or have ceased to be pointers.
func (d *decoder) compareOutline(at *field, n *node, outline string) {
	if outline == n.outline() {
		return
	}
	for n != nil && outline != "" {
		wasPointer := outline[0] == '*'
		isPointer := n.kind == kindPointer
		if wasPointer != isPointer && n.kind != kindIgnored {
			d.repointed[site{at, n}] = true
		}

		switch {
		case wasPointer && !isPointer:
			outline = outline[1:]
		case isPointer && !wasPointer && n.elem.kind != kindPointer:
			n = n.elem
		case wasPointer || outline[0] == '[':
			outline = outline[1:]
			n = n.elem
		default:
			return
		}
	}
}

// changedPrivate returns a private field of another module in which a struct and a shape differ, or "". dependency is
// as in field. bound has the struct's field for each of the shape's.
func changedPrivate(n *node, shape []storedField, bound []*field) (name, dependency string) {
	embedding := func(path string) string { return path[:strings.LastIndex(path, ".")+1] }
	for i := range n.fields {
		f := &n.fields[i]
		if f.privateTo == "" {
			continue
		}
		if j := slices.Index(bound, f); j >= 0 && shape[j].outline != "" && shape[j].outline != f.outline() {
			return f.name, f.dependency
		}

		// A struct that the program has only now embedded is like any new field.
		for j, stored := range shape {
			switch {
			case !strings.HasPrefix(stored.path, f.dependency):
			case !slices.Contains(bound, f):
				return f.name, f.dependency
			case bound[j] == nil && embedding(stored.path) == embedding(f.path):
				return stored.name, f.dependency
			}
		}
	}
	return "", ""
}

// convert stores a value in a field whose type has changed, if JSON can do that without changing the value.
func convert[T bool | int64 | uint64 | float64 | string | time.Time](d *decoder, x T, n *node, p unsafe.Pointer) {
	v := n.value(p)
	v.SetZero()
	text, err := json.Marshal(x)
	if err == nil {
		err = n.unmarshal(tagJSON, text, p)
		d.checkText(n, text, p)
	}

	fits := err == nil
	if was := numberOf(reflect.ValueOf(x)); fits && was != nil && n.methods == 0 {
		is := numberOf(v)
		fits = is == nil || is.Cmp(was) == 0
	}
	d.want(n, fits, "a stored "+reflect.TypeFor[T]().String())
	if d.check.fixedZones {
		offsets.Fix(v.Addr().Interface())
	}
}

// numberOf returns the exact value of a finite number, or nil.
func numberOf(v reflect.Value) *big.Rat {
	switch {
	case v.CanInt():
		return new(big.Rat).SetInt64(v.Int())
	case v.CanUint():
		return new(big.Rat).SetUint64(v.Uint())
	case v.CanFloat():
		return new(big.Rat).SetFloat64(v.Float())
	}
	return nil
}
