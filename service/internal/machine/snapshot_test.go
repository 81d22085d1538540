package machine

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

var errDisk = errors.New("input/output error")

// uncheckedText is a snapshot that ignores the error of its write.
type uncheckedText string

func (s uncheckedText) WriteTo(w io.Writer) (int64, error) {
	_, _ = io.WriteString(w, string(s))
	return int64(len(s)), nil
}

// headerOnly fails all writes but the first.
type headerOnly struct{ written bool }

func (w *headerOnly) Write(b []byte) (int, error) {
	if w.written {
		return 0, errDisk
	}
	w.written = true
	return len(b), nil
}

func TestErrorsThatASnapshotterDrops(t *testing.T) {
	m := newStock(t, 1)
	m.hooks.Snapshot = func() io.WriterTo { return uncheckedText("state") }
	m.hooks.Restore = func(r io.Reader) error {
		_, _ = io.ReadAll(r)
		return nil
	}

	if _, err := m.Snapshot().WriteTo(new(headerOnly)); !errors.Is(err, errDisk) {
		t.Errorf("a snapshot whose write has failed returns %v", err)
	}

	var saved bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&saved); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(bytes.NewReader(saved.Bytes())); err != nil {
		t.Fatal(err)
	}
	saved.Truncate(saved.Len() - 1)
	if err := m.Restore(io.MultiReader(&saved, iotest.ErrReader(errDisk))); !errors.Is(err, errDisk) {
		t.Errorf("a restore whose read has failed returns %v", err)
	}
}
