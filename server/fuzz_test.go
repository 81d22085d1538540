package server

import (
	"bytes"
	"testing"

	"github.com/seaworthy-raft/seaworthy/wal"
)

// Arbitrary bytes either fail to decode, or decode to a hello that encodes to the same fields.
func FuzzHello(f *testing.F) {
	h := hello{version: helloVersion, kind: helloAsk, cluster: 1, from: 2, to: 3, boot: 4, process: 5, life: wal.Life{6}}
	f.Add(h.encode())
	f.Add([]byte(helloMagic))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHello(b)
		if err != nil {
			return
		}
		if again, err := decodeHello(h.encode()); err != nil || again != h {
			t.Fatalf("%+v becomes %+v: %v", h, again, err)
		}
		for _, other := range []hello{h, {}} {
			if h.reason.explain(&h, &other) == "" {
				t.Fatalf("nothing to say about %+v", h)
			}
		}
		if kept := h.encode(); !bytes.Equal(kept[:72], b[:72]) && bytes.Equal(b[12:16], make([]byte, 4)) {
			t.Fatalf("%x is encoded as %x", b, kept)
		}
	})
}
