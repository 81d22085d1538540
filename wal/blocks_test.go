package wal

import (
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

type discardedFile struct{ vfs.File }

func (discardedFile) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }

func TestCompressionBacksOffAndResumes(t *testing.T) {
	w := writer{codec: &codec{}, file: discardedFile{}}
	noise, zeros := make([]byte, blockBytes), make([]byte, blockBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, b := range [][]byte{noise, zeros, noise, zeros, zeros, zeros, zeros, noise, zeros, zeros} {
		if _, err := w.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	got := ""
	for _, k := range w.blocks {
		got += map[bool]string{true: "c", false: "-"}[k.compressed]
	}
	if want := "------c--c"; got != want {
		t.Errorf("the compressed blocks are %s, want %s", got, want)
	}
}
