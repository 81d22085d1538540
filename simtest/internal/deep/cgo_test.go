//go:build cgo

package deep

import (
	"reflect"
	"runtime/cgo"
	"testing"
)

func TestCgoHandlesAreFollowed(t *testing.T) {
	type state struct {
		n    int
		self cgo.Handle
	}
	sum := func(n int) uint64 {
		s := &state{n: n}
		s.self = cgo.NewHandle(s)
		defer s.self.Delete()
		sum, _ := Digest(struct{ valid, zero cgo.Handle }{valid: s.self}, Options{})
		return sum
	}
	if one, again, two := sum(1), sum(1), sum(2); one != again || one == two {
		t.Errorf("the digests are %x, %x and %x", one, again, two)
	}
	type database struct{ _ cgo.Incomplete }
	if !isForeign(reflect.TypeFor[*database]()) {
		t.Error("a pointer to a C type that is only declared is followed")
	}
}
