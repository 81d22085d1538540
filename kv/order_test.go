package kv

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

// Keys are in the order of their bytes, however much two of them have in common.
func TestOrderOfKeys(t *testing.T) {
	key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 'a', 0x80, 0xff}), 0, 12)
	rapid.Check(t, func(t *rapid.T) {
		a, b := key.Draw(t, "a"), key.Draw(t, "b")
		if rapid.Bool().Draw(t, "one begins with the other") {
			b = append(bytes.Clone(a), b...)
		}
		x, y := &leaf{head: headOf(a), start: a}, &leaf{head: headOf(b), start: b}
		at, _ := (&leaf{records: []*record{{head: x.head, key: a}}}).search(b)
		if got, want := leafLess(x, y), bytes.Compare(a, b) < 0; got != want || (at == 1) != want {
			t.Errorf("%q before %q: %t", a, b, got)
		}
	})
}
