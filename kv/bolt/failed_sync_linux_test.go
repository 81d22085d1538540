package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Package realdisk shows what a real kernel does after a failed sync. These tests need no root.

// bbolt calls fsync when it has lengthened the file, and fdatasync when it has written pages. It reports their errors in
// different ways.
func TestCommitIsNotRepeatedAfterAFailedSync(t *testing.T) {
	for name, call := range map[string]uint32{"fsync": unix.SYS_FSYNC, "fdatasync": unix.SYS_FDATASYNC} {
		for _, errno := range []unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EIO} {
			t.Run(name+"/"+errno.Error(), func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "keys.db")
				e, err := OpenDurable(file)
				check(t, err)
				defer e.Close()
				e.OnFull(func() bool {
					t.Error("the engine waits for space")
					return false
				})
				for i := range 4 {
					check(t, e.Put(fmt.Append(nil, i), make([]byte, 500<<10)))
				}

				failed := make(chan error)
				go func() {
					if !refuseCall(call, errno) {
						close(failed)
						return
					}
					failed <- e.Save([]byte("failed"))
				}()
				err, ok := <-failed
				if !ok {
					t.Skip("this system cannot filter system calls")
				}
				if err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), errno.Error()) {
					t.Errorf("Save returns %v, want an error with the file and the cause", err)
				}
				if e.Save([]byte("repeated")) == nil {
					t.Error("another Save succeeds once syncs work again")
				}
				_ = e.Close()
				if takeCleanStop(file) {
					t.Error("the next start would keep the cached pages")
				}
			})
		}
	}
}

// The failed sync may have been for any page, also for one beyond the last that is in use.
func TestOpenEvictsTheWholeFile(t *testing.T) {
	name := fill(t, 100, 1000)
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	check(t, err)
	defer file.Close()

	// The start reads nothing this far into the file, even with read-ahead.
	const offset = 256 << 20
	writePage := func() {
		_, err := file.WriteAt(bytes.Repeat([]byte{1}, os.Getpagesize()), offset)
		check(t, err)
	}
	writePage()
	check(t, file.Sync())
	check(t, unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	if isCached(t, file, offset) {
		t.Skip("this file system keeps its files in the page cache")
	}

	writePage() // a process that was killed has not synced it
	e := openDurable(t, name)
	defer e.Close()
	if isCached(t, file, offset) {
		t.Error("a page of the previous process is still cached")
	}
}

// Only a clean stop lets the next start keep the cached pages, and only if nothing has touched the file since.
func TestCleanStopKeepsThePageCache(t *testing.T) {
	// The start reads nothing this far into the file, even with read-ahead.
	const offset = 256 << 20
	for name, tt := range map[string]struct {
		between func(t *testing.T, file *os.File)
		cached  bool
	}{
		"nothing": {func(*testing.T, *os.File) {}, true},
		"a restart": {func(t *testing.T, file *os.File) {
			check(t, openDurable(t, file.Name()).Close())
		}, true},
		"a killed process": {func(t *testing.T, file *os.File) {
			f, err := reopen(file.Name(), math.MaxInt64)
			check(t, err)
			check(t, f.release())
		}, false},
		"another program's write": {func(t *testing.T, file *os.File) {
			// The time of change has the resolution of the kernel's tick.
			for before := changeStamp(file.Name()); changeStamp(file.Name()) == before; {
				_, err := file.WriteAt([]byte{2}, offset)
				check(t, err)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			file, err := os.OpenFile(fill(t, 100, 1000), os.O_RDWR, 0)
			check(t, err)
			defer file.Close()
			_, err = file.WriteAt(bytes.Repeat([]byte{1}, os.Getpagesize()), offset)
			check(t, err)

			e := openDurable(t, file.Name())
			if isCached(t, file, offset) {
				check(t, e.Close())
				t.Skip("this file system keeps its files in the page cache")
			}
			_, err = file.ReadAt(make([]byte, 1), offset)
			check(t, errors.Join(err, e.Close()))

			tt.between(t, file)
			defer openDurable(t, file.Name()).Close()
			if cached := isCached(t, file, offset); cached != tt.cached {
				t.Errorf("the page is cached: %t, want %t", cached, tt.cached)
			}
		})
	}
}

func isCached(t *testing.T, file *os.File, offset int64) bool {
	page, err := unix.Mmap(int(file.Fd()), offset, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	check(t, err)
	defer func() { check(t, unix.Munmap(page)) }()

	var resident byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&page[0])), uintptr(len(page)), uintptr(unsafe.Pointer(&resident)))
	if errno != 0 {
		t.Skip(errno)
	}
	return resident&1 != 0
}
