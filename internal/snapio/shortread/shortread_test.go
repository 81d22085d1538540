package shortread

import (
	"bufio"
	"bytes"
	"io"
	"testing"
	"testing/iotest"
)

var content = bytes.Repeat([]byte("0123456789"), 1000)

func TestKeepsTheContract(t *testing.T) {
	if err := iotest.TestReader(New(bytes.NewReader(content)), content); err != nil {
		t.Error(err)
	}
}

func TestReadsAreShort(t *testing.T) {
	var p [2]byte
	for r := New(bytes.NewReader(content)); ; {
		n, err := r.Read(p[:])
		if err == io.EOF {
			break
		}
		if n != 1 {
			t.Fatalf("read %d bytes: %v", n, err)
		}
	}
	if n, err := bufio.NewReader(New(bytes.NewReader(content))).Read(p[:]); n != 1 {
		t.Errorf("read %d bytes through a buffer: %v", n, err)
	}
}
