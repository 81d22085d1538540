package transport

import (
	"bytes"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Growing by append would copy a large message about five times.
func TestALargeMessageIsNotCopiedWhileItGrows(t *testing.T) {
	m := &core.Message{Kind: core.KindAppendEntries}
	for range 64 {
		m.AppendEntries.Entries = append(m.AppendEntries.Entries, core.Entry{Data: make([]byte, 16<<10)})
	}
	if n := testing.AllocsPerRun(20, func() { keepSmall(appendMessageFrame(nil, m)) }); n > 2 {
		t.Errorf("%v allocations per message", n)
	}
}

func TestBuffersKeepTheirContentButNotTheirSize(t *testing.T) {
	var b, want []byte
	for i := range 100 {
		piece := bytes.Repeat([]byte{byte(i)}, i<<8)
		b, want = append(grow(b, len(piece)), piece...), append(want, piece...)
	}
	if !bytes.Equal(b, want) {
		t.Error("the content has changed")
	}
	if kept := keepSmall(b); cap(kept) > smallBufferBytes {
		t.Errorf("%d bytes are kept", cap(kept))
	}
}
