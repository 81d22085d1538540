package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// After a failed sync, any cached page may differ from the disk. No checkpoint may read or overwrite such a page, neither
// the one at a start nor the one that SQLite makes when it is closed.
func TestCachedPagesAreNotTrusted(t *testing.T) {
	const schema, blobBytes = "CREATE TABLE IF NOT EXISTS blobs (data BLOB);", 4 << 20
	name := filepath.Join(t.TempDir(), "state.db")
	d := must(openDatabase(name, schema))
	defer d.Close()
	d.exec("INSERT INTO blobs VALUES (zeroblob(?))", blobBytes)
	must(0, d.Commit([]byte("in the main file")))
	snapshot := d.Snapshot().(io.Closer)
	d.exec("INSERT INTO blobs VALUES (zeroblob(?))", blobBytes)
	must(0, d.Commit([]byte("in the write-ahead log")))
	must(0, snapshot.Close())

	crash := func() (copied string) {
		dir := t.TempDir()
		must(0, os.CopyFS(dir, os.DirFS(filepath.Dir(name))))
		return filepath.Join(dir, filepath.Base(name))
	}
	probe := must(os.Open(crash()))
	defer probe.Close()
	must(0, errors.Join(probe.Sync(), unix.Fadvise(int(probe.Fd()), 0, 0, unix.FADV_DONTNEED)))
	if bytesFromDisk(func() { must(io.ReadAll(probe)) }) < blobBytes {
		t.Skip("this file system does not evict its files, or does not count the reads")
	}

	crashed := crash()
	got := bytesFromDisk(func() {
		must(0, must(openDatabase(crashed, schema)).Close())
		must(os.ReadFile(crashed))
	})
	if got < 2*blobBytes {
		t.Errorf("after a crash, %d bytes come from the disk, want both files with %d each", got, blobBytes)
	}

	d.err = errors.New("a sync has failed")
	got = bytesFromDisk(func() {
		must(0, d.Close())
		must(os.ReadFile(name))
	})
	if got < 2*blobBytes {
		t.Errorf("after a failure, %d bytes come from the disk, want both files with %d each", got, blobBytes)
	}
}

// bytesFromDisk returns how much f reads that is not in the page cache.
func bytesFromDisk(f func()) int64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	sectors := func() int64 {
		var usage unix.Rusage
		must(0, unix.Getrusage(unix.RUSAGE_THREAD, &usage))
		return int64(usage.Inblock)
	}

	before := sectors()
	f()
	return (sectors() - before) * 512
}
