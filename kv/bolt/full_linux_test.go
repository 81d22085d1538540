package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// On a full disk the store says so. Nothing is left there after it.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"); err != nil {
		t.Skipf("no disk of its own can be had here: %v", err)
	}
	defer func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	}()
	for range 2 {
		e, err := Open(filepath.Join(dir, "keys"))
		if err != nil {
			t.Fatal(err)
		}
		m, value, i := kv.NewOn(kv.DefaultLimits(), e), bytes.Repeat([]byte("v"), 10000), uint64(0)
		for m.Err() == nil && i < 10000 {
			i++
			m.Apply(i, 0, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: fmt.Append(nil, i), Value: value}), nil)
		}
		if !errors.Is(m.Err(), syscall.ENOSPC) || i < 100 {
			t.Errorf("after %d keys: %v", i, m.Err())
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	}
}

// With OnFull a write waits for space instead, and nothing that was buffered is lost.
func TestFullDiskWaits(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
		t.Skipf("no disk of its own can be had here: %v", err)
	}
	defer func() { check(t, syscall.Unmount(dir, 0)) }()
	other := filepath.Join(dir, "other")
	check(t, os.WriteFile(other, make([]byte, 13<<20), 0o600))
	e, err := Open(filepath.Join(dir, "keys"))
	check(t, err)
	defer func() { check(t, e.Close()) }()
	waits := 0
	e.OnFull(func() bool {
		waits++
		return waits < 3 || os.Remove(other) == nil
	})
	m := kv.NewOn(kv.DefaultLimits(), e)
	for i := range 500 {
		put(t, m, fmt.Append(nil, i), bytes.Repeat([]byte("v"), 10000))
	}
	if waits != 3 || m.DigestFull() != m.Digest() {
		t.Errorf("%d waits; digest %#x, want %#x", waits, m.DigestFull(), m.Digest())
	}
}
