package serversim

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/probe"
)

// A calm replica must hold nothing that a restarted one lacks. Anything else is left over from the past: a flag that was
// never cleared, a count that never came down, or an element that was never removed. The comparison covers the fields of
// package server and its internal packages, so a new field is checked until check_leftovers_reasons.go gives a reason.
//
// It asks only whether a field is set. It therefore says nothing about one that is set in any restarted replica, such as a
// map that always has some elements.

// An inventory has the names of the fields that are not zero or empty, each as its struct's type, a dot and the field.
type inventory map[string]bool

const (
	// A field that is set in each of inventoryLooks looks belongs to no periodic work. The pause between them is prime, so
	// that they do not keep step with any timer.
	inventoryLooks = 5
	inventoryPause = 47_000_003 * time.Nanosecond
)

// inventories returns the fields that some replica has set in all looks, with that replica, and those that any replica has
// set in any look.
func (w *World) inventories() (lasting map[string]*Replica, seen inventory) {
	lasting = map[string]*Replica{}
	seen = inventory{}
	replicas := w.Replicas()
	counts := make([]map[string]int, len(replicas))
	for i := range counts {
		counts[i] = map[string]int{}
	}
	for range inventoryLooks {
		Sleep(w.Context(), inventoryPause)
		for i, r := range replicas {
			for field := range inventoryOf(reflect.ValueOf(r.Server), probe.Module+"server") {
				seen[field] = true
				counts[i][field]++
				if counts[i][field] == inventoryLooks {
					lasting[field] = r
				}
			}
		}
	}
	return lasting, seen
}

// noteLeftovers records what the replicas hold in calm.
func (w *World) noteLeftovers() {
	if Exact { // otherwise other goroutines would run during a look
		w.calmFields, _ = w.inventories()
	}
}

// checkLeftovers compares that with what they hold now that all have been restarted.
func (w *World) checkLeftovers() {
	calm := w.calmFields
	if calm == nil {
		return
	}

	_, restarted := w.inventories()
	if !restarted["server.loop.founded"] && w.Context().Err() == nil { // only the inbox of an idle server points to it
		w.Fail(engine.ValidTest, "the comparison with restarted replicas no longer reaches their loops")
	}

	var found []string
	for _, field := range slices.Sorted(maps.Keys(calm)) {
		// A sole voter starts without links, but keeps that of a stranger which has introduced itself properly.
		if strings.HasPrefix(field, "transport.") && !restarted["transport.Transport.links"] {
			continue
		}

		// The last procedure may have removed the replica's group, and the others may have no peers.
		if !restarted[field] && slices.Contains(w.deployment.Sets(), calm[field].Set) {
			found = append(found, fmt.Sprintf("%s at %v", field, calm[field]))
		}
	}
	if len(found) > 0 && w.Context().Err() == nil {
		w.Fail(plan.NoLeak, "in calm, these fields were set, and they are in no restarted replica: "+strings.Join(found, ", "))
	}
}

// inventoryOf looks at root, and at all structs of a package and its internal packages that it can reach from there.
func inventoryOf(root reflect.Value, pkg string) inventory {
	s := &survey{pkg: pkg, found: inventory{}, visited: map[pointee]bool{}}
	s.walk("", root)
	return s.found
}

// A survey is one call of inventoryOf.
type survey struct {
	pkg     string
	found   inventory
	visited map[pointee]bool
}

// A pointee has a type, because a struct shares its address with its first field.
type pointee struct {
	address uintptr
	typ     reflect.Type
}

// walk notes whether v, which is held by a field, is set, and then looks at what it contains.
func (s *survey) walk(field string, v reflect.Value) {
	t := v.Type()
	if remembered[t] {
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		s.walkStruct(field, v)
	case reflect.Pointer, reflect.Interface:
		s.note(field, !v.IsNil())
		if !v.IsNil() && s.owns(v.Elem().Type()) && s.visit(v) {
			s.walk(field, v.Elem())
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		s.note(field, v.Kind() != reflect.Array && v.Len() > 0)
		s.walkElements(field, v)
	case reflect.Chan:
		s.note(field, v.Len() > 0)
	case reflect.Float32, reflect.Float64: // an estimate
	default:
		s.note(field, !v.IsZero())
	}
}

func (s *survey) walkElements(field string, v reflect.Value) {
	if v.Kind() == reflect.Map && s.owns(v.Type().Key()) {
		for key := range v.Seq() {
			s.walk(field, key)
		}
	}
	if s.owns(v.Type().Elem()) {
		for _, element := range v.Seq2() {
			s.walk(field, element)
		}
	}
}

func (s *survey) walkStruct(field string, v reflect.Value) {
	t := v.Type()
	if t.PkgPath() == "sync/atomic" {
		s.note(field, !v.FieldByName("v").IsZero())
		return
	}
	if !s.owns(t) {
		return
	}

	name, _, _ := strings.Cut(t.String(), "[") // without the arguments of a generic type
	if t.Name() == "" {
		name = field
	}
	for i := range t.NumField() {
		if inner := name + "." + t.Field(i).Name; !mayBeLeft[name] && !mayBeLeft[inner] {
			s.walk(inner, v.Field(i))
		}
	}
}

// owns reports whether a type is, or points to, a struct without a name or one of the surveyed packages.
func (s *survey) owns(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	path := t.PkgPath()
	return t.Kind() == reflect.Struct && (path == "" || path == s.pkg || strings.HasPrefix(path, s.pkg+"/internal/"))
}

// visit reports whether the target of v is new.
func (s *survey) visit(v reflect.Value) bool {
	if v.Kind() != reflect.Pointer {
		return true
	}
	target := pointee{v.Pointer(), v.Type()}
	known := s.visited[target]
	s.visited[target] = true
	return !known
}

func (s *survey) note(field string, set bool) {
	if set && field != "" {
		s.found[field] = true
	}
}
