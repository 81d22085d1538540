package audit

import (
	"bytes"
	"io"
)

// A callee that keeps a borrowed buffer goes unnoticed until the lender reuses that buffer at the wrong moment. A simulation
// therefore overwrites it as soon as the loan ends.

// poison is a byte that no workload uses, and that is invalid as the start of most encodings.
const poison = 0xdb

// Overwrite ends the loan of a buffer.
func Overwrite(b []byte) {
	for i := range b {
		b[i] = poison
	}
}

// Lend calls borrow with a copy of b, and then overwrites the copy.
func Lend(b []byte, borrow func([]byte)) {
	lent := bytes.Clone(b)
	borrow(lent)
	Overwrite(lent)
}

// LendingWriter lends W the bytes of each write.
type LendingWriter struct{ W io.Writer }

func (w LendingWriter) Write(b []byte) (n int, err error) {
	Lend(b, func(lent []byte) { n, err = w.W.Write(lent) })
	return n, err
}
