package realdisk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// A vfs.Mem fails only the reads that touch a bad sector, and the log's parity relies on that. Package osfs must do the same,
// up to the size of a page, wherever the sector is in a large file.
func TestBadSectorFailsOnlyItsPage(t *testing.T) {
	if unavailable != nil {
		t.Skip(unavailable)
	}
	const name, fileBytes = "file", 8 << 20
	page := int64(os.Getpagesize())
	want := bytes.Repeat([]byte("contents"), fileBytes/8)

	for _, fs := range fileSystems {
		t.Run(fs.name, func(t *testing.T) {
			d := newDisk(t, fs)
			d.mount()
			check(t, os.WriteFile(filepath.Join(d.dir, name), want, 0o600))
			for _, bad := range []int64{0, 5<<20 + 1000, fileBytes - 1} {
				d.unmount() // which allocates the blocks
				d.mount()
				sector, _ := d.locate(filepath.Join(d.dir, name), bad)
				d.set(Faults{Unreadable: []int64{sector}})

				dir, err := osfs.Open(d.dir)
				check(t, err)
				f, err := dir.Open(name)
				check(t, err)
				got := make([]byte, fileBytes)
				if _, err := f.ReadAt(got, 0); !errors.Is(err, syscall.EIO) {
					t.Errorf("with a bad sector at %d, a read of the whole file returns %v", bad, err)
				}
				for at := int64(0); at < fileBytes; at += page {
					_, err := f.ReadAt(got[:page], at)
					isIntact := err == nil && bytes.Equal(got[:page], want[at:at+page])
					if isIntact == (at/page == bad/page) {
						t.Errorf("with a bad sector at %d, the page at %d is intact: %t (%v)", bad, at, isIntact, err)
						break
					}
				}
				check(t, errors.Join(f.Close(), dir.Close()))
			}
		})
	}
}
