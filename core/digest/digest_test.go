package digest

import (
	"encoding/binary"
	"testing"
)

// Digests are stored and sent: they never change, whatever the length of the input.
func TestBytesAreFoldedInWords(t *testing.T) {
	b := make([]byte, 40)
	for i := range b {
		b[i] = byte(0xff - 3*i)
	}
	for n := range len(b) + 1 {
		want := Word(7, uint64(n))
		for from := 0; from < n; from += 8 {
			var word [8]byte
			copy(word[:], b[from:n])
			want = Word(want, binary.LittleEndian.Uint64(word[:]))
		}
		if got := Bytes(7, b[:n]); got != want {
			t.Errorf("%d bytes: %#x, want %#x", n, got, want)
		}
		if got := String(7, string(b[:n])); got != want {
			t.Errorf("a string of %d bytes: %#x, want %#x", n, got, want)
		}
	}
	if got := Finish(Bytes(0, []byte("seaworthy"))); got != 0x422fbe881310fb2e {
		t.Errorf("%#x", got)
	}
}

// String has the plain loop.
func TestLongInputsAreFoldedWordByWord(t *testing.T) {
	var b []byte
	for h := uint64(1); len(b) < 4*longBytes; b = append(b, byte(Finish(h))) {
		want := String(h, string(b))
		if got := Bytes(h, b); got != want {
			t.Fatalf("%d bytes: %#x, want %#x", len(b), got, want)
		}
		h = want
	}
}
