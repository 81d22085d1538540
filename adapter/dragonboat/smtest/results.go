package smtest

import (
	"bytes"
	"fmt"
	"runtime/debug"
	"sync"
)

// heldMax bounds the results that are held between two checks.
const heldMax = 256

// heldResults are values that the state machine has returned. Dragonboat passes them to clients without a copy, and
// does not wait for those before its next call, so they must not change.
type heldResults struct {
	mu   sync.Mutex
	list []heldResult
}

type heldResult struct {
	what    string
	value   any
	encoded []byte
}

// hold keeps value until the next check, and returns its encoding.
func (h *heldResults) hold(what string, value any) []byte {
	encoded := encode(value)

	h.mu.Lock()
	defer h.mu.Unlock()
	if len(encoded) > 0 && len(h.list) < heldMax {
		h.list = append(h.list, heldResult{what, value, encoded})
	}
	return encoded
}

// check returns an error if a held value has changed, and forgets them all.
func (h *heldResults) check() error {
	h.mu.Lock()
	list := h.list
	h.list = nil
	h.mu.Unlock()

	for _, r := range list {
		if now := r.current(); !bytes.Equal(now, r.encoded) {
			return fmt.Errorf("%s changes from %#.60q to %#.60q while a client may still read it; return a copy", r.what, r.encoded, now)
		}
	}
	return nil
}

// current encodes the value again. It may point into a file that a database has unmapped since.
func (r heldResult) current() (encoded []byte) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			encoded = []byte("unmapped memory")
		}
	}()
	return encode(r.value)
}
