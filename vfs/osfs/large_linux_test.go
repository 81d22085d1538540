package osfs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRemovingALargeFileLeavesItToOtherUsers(t *testing.T) {
	const size = largeBytes + 1 // sparse
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	d := open(t, path)
	for _, name := range []string{"alone", "linked", "opened"} {
		must(os.WriteFile(filepath.Join(path, name), nil, 0o600))
		must(os.Truncate(filepath.Join(path, name), size))
	}
	must(os.Link(filepath.Join(path, "linked"), link))
	reader, err := os.Open(filepath.Join(path, "opened"))
	must(err)
	defer reader.Close()
	for _, name := range []string{"alone", "linked", "opened"} {
		must(d.Remove(name))
	}
	if names, err := d.Names(); len(names) != 0 || err != nil {
		t.Errorf("%q are left: %v", names, err)
	}
	d.freeing.Wait()
	linked, err := os.Stat(link)
	must(err)
	opened, err := reader.Stat()
	must(err)
	if linked.Size() != size || opened.Size() != size {
		t.Errorf("the linked file has %d bytes and the open one %d, want %d", linked.Size(), opened.Size(), size)
	}
}
