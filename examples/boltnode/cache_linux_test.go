package main

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/replica/storagetest"
)

// After a failed sync, any cached page may differ from the disk. So a start must take the whole file from the disk.
func TestOpenTrustsNoCachedPage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	start := func() {
		s := &store{path: path, founding: storagetest.Founding}
		defer s.Close()
		if _, _, err := s.Open(); err != nil {
			t.Fatal(err)
		}
	}
	start()

	// These stand for the new pages of a commit that the previous process has not finished.
	const unsyncedBytes = 8 << 20
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write(make([]byte, unsyncedBytes)); err != nil {
		t.Fatal(err)
	}
	got := bytesFromDisk(t, start)

	possible := bytesFromDisk(t, func() {
		_ = file.Sync()
		_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED)
		_, _ = io.Copy(io.Discard, io.NewSectionReader(file, 0, 2*unsyncedBytes))
	})
	if possible < unsyncedBytes {
		t.Skip("this file system does not evict its files, or does not count the reads")
	}
	if got < unsyncedBytes {
		t.Errorf("a start reads %d bytes from the disk, want at least %d", got, unsyncedBytes)
	}
}

// bytesFromDisk returns how much f reads that is not in the page cache.
func bytesFromDisk(t *testing.T, f func()) int64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	sectors := func() int64 {
		var usage unix.Rusage
		if err := unix.Getrusage(unix.RUSAGE_THREAD, &usage); err != nil {
			t.Fatal(err)
		}
		return int64(usage.Inblock)
	}

	before := sectors()
	f()
	return (sectors() - before) * 512
}
