//go:build unix

package osfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestSyncOfADeletedFile(t *testing.T) {
	for _, c := range []struct {
		what   string
		change func(d *Dir, file, other string) error
		want   error
	}{
		{"deleted", func(_ *Dir, file, _ string) error { return os.Remove(file) }, ErrDeleted},
		{"replaced", func(_ *Dir, file, other string) error { return os.Rename(other, file) }, ErrDeleted},
		{"renamed", func(_ *Dir, file, other string) error { return os.Rename(file, other) }, nil},
		{"removed by the owner", func(d *Dir, _, _ string) error { return d.Remove("file") }, nil},
		{"replaced by the owner", func(d *Dir, _, _ string) error { return d.Rename("other", "file") }, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			path := t.TempDir()
			d := open(t, path)
			f, err := d.Create("new")
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()

			file, other := filepath.Join(path, "file"), filepath.Join(path, "other")
			err = errors.Join(d.Rename("new", "file"), os.WriteFile(other, nil, 0o600), f.Sync(), c.change(d, file, other))
			if err != nil {
				t.Fatal(err)
			}
			if err := f.Sync(); !errors.Is(err, c.want) {
				t.Errorf("Sync returns %v, want %v", err, c.want)
			}
		})
	}
}
