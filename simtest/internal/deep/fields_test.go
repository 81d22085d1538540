package deep

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

type (
	counter struct{ n int }
	leaf    struct{ flag bool }
	chain   struct {
		local, kept counter
		prev, next  *chain
	}
	job struct {
		name, payload string
		position      int
	}
	folder struct{ files map[string]*file }
	file   struct {
		flag  bool
		Inner *folder // It only makes the type recursive.
	}
)

// flagged has values of many shapes. Each has local fields that are set if flag is, and other fields that hold data.
var flagged = map[string]struct {
	make func(flag bool, data int) any
	want []string
}{
	"one type in two roles": {func(flag bool, data int) any {
		return &struct{ local, kept counter }{counter{count(flag)}, counter{data}}
	}, []string{"local.n"}},

	"one name in the root and below": {func(flag bool, data int) any {
		return &struct {
			n    int
			kept []counter
		}{count(flag), []counter{{data}}}
	}, []string{".n"}},

	"values in a map and an interface": {func(flag bool, data int) any {
		return &struct {
			byKey map[int]leaf
			boxed any
			data  int
		}{map[int]leaf{1: {flag}}, leaf{flag}, data}
	}, []string{"byKey.flag", "boxed.flag"}},

	"an object in two places": {func(flag bool, data int) any {
		l := &leaf{flag}
		return &struct {
			byKey map[int]*leaf
			order []any
			data  int
		}{map[int]*leaf{1: l}, []any{l}, data}
	}, []string{"flag"}},

	"a long list": {func(flag bool, data int) any {
		var head *chain
		for range 200 {
			head = &chain{local: counter{count(flag)}, kept: counter{data}, next: head}
			if head.next != nil {
				head.next.prev = head
			}
		}
		return &struct{ head *chain }{head}
	}, []string{"local.n"}},

	"types that hold each other": {func(flag bool, data int) any {
		inner := &folder{map[string]*file{"b": {flag: flag}}}
		return &struct {
			root folder
			data int
		}{folder{map[string]*file{"a": {flag, inner}}}, data}
	}, []string{"flag"}},
}

// jobs returns two jobs in the order of their names, and in that of a heap, which is reversed if flag is set.
func jobs(flag bool, data int) (sorted, heap []*job) {
	sorted = []*job{{name: "a", payload: fmt.Sprint("x", data)}, {name: "b", payload: fmt.Sprint("y", data)}}
	heap = slices.Clone(sorted)
	if flag {
		slices.Reverse(heap)
	}
	return sorted, heap
}

// reordered has values whose objects are in two places, of which flag changes one.
var reordered = map[string]struct {
	make func(flag bool, data int) any
	want []string
}{
	"a map and a heap": {func(flag bool, data int) any {
		sorted, heap := jobs(flag, data)
		return &struct {
			byName map[string]*job
			heap   []*job
		}{map[string]*job{"a": sorted[0], "b": sorted[1]}, heap}
	}, []string{"heap"}},

	"a heap with positions, before a sorted list": {func(flag bool, data int) any {
		sorted, heap := jobs(flag, data)
		for i, j := range heap {
			j.position = i
		}
		return &struct{ heap, sorted []*job }{heap, sorted}
	}, []string{"heap", "position"}},

	"a heap that keeps a removed job": {func(flag bool, data int) any {
		sorted, heap := jobs(false, data)
		if !flag {
			heap = append([]*job{{name: "removed", payload: strings.Repeat("z", valueBytes)}}, heap...)
		}
		return &struct {
			byName map[string]*job
			heap   []*job
		}{map[string]*job{"a": sorted[0], "b": sorted[1]}, heap}
	}, []string{"heap"}},

	"the last one that was used": {func(flag bool, data int) any {
		sorted, heap := jobs(flag, data)
		return &struct {
			byName map[string]*job
			recent *job
		}{map[string]*job{"a": sorted[0], "b": sorted[1]}, heap[0]}
	}, []string{"recent"}},
}

func TestPatternsHideNoObjectThatIsComparedElsewhere(t *testing.T) {
	for name, c := range reordered {
		t.Run(name, func(t *testing.T) {
			var patterns []string
			for _, f := range DifferingFields(Capture(c.make(false, 1), Options{}), Capture(c.make(true, 1), Options{})) {
				patterns = append(patterns, f.Patterns...)
			}
			if !slices.Equal(patterns, c.want) {
				t.Errorf("the patterns are %q, want %q", patterns, c.want)
			}

			sum := func(flag bool, data int) uint64 {
				sum, _ := Digest(c.make(flag, data), Options{Ignore: patterns})
				return sum
			}
			if sum(false, 1) != sum(true, 1) || sum(false, 1) == sum(false, 2) {
				t.Errorf("%q must hide the order, and not the data", patterns)
			}
		})
	}
}

func count(flag bool) int {
	if flag {
		return 1
	}
	return 0
}

func TestPatternsLeaveOutTheDifferingFieldsAndNoOthers(t *testing.T) {
	for name, c := range flagged {
		t.Run(name, func(t *testing.T) {
			var patterns []string
			for _, f := range DifferingFields(Capture(c.make(false, 1), Options{}), Capture(c.make(true, 1), Options{})) {
				patterns = append(patterns, f.Patterns...)
			}
			if !slices.Equal(patterns, c.want) {
				t.Errorf("the patterns are %q, want %q", patterns, c.want)
			}

			sum := func(v any, ignore ...string) uint64 {
				sum, _ := Digest(v, Options{Ignore: ignore})
				return sum
			}
			if sum(c.make(false, 1), patterns...) != sum(c.make(true, 1), patterns...) {
				t.Error("a local field is still compared")
			}
			if sum(c.make(false, 1), patterns...) == sum(c.make(false, 2), patterns...) {
				t.Error("the data is hidden")
			}

			a, b := c.make(false, 1), c.make(true, 2)
			SwapFields(a, b, patterns, Options{})
			if sum(a) != sum(c.make(true, 1)) || sum(b) != sum(c.make(false, 2)) {
				t.Error("SwapFields has not swapped exactly those fields")
			}
		})
	}
}
