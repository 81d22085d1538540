package osfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The name of every new directory is synced in its parent, after it was created.
func TestMakeDirSyncsParents(t *testing.T) {
	base := t.TempDir()
	var synced []string // the entries of the directories, at the time of their sync
	sync := func(dir string) error {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			synced = append(synced, filepath.Join(dir, e.Name()))
		}
		return err
	}
	path := filepath.Join(base, "a", "b", "c")
	if err := makeDir(path, sync); err != nil {
		t.Fatal(err)
	}
	for dir := path; dir != filepath.Dir(base); dir = filepath.Dir(dir) {
		if !slices.Contains(synced, dir) {
			t.Errorf("the name %s is not durable", dir)
		}
	}

	failure := errors.New("cannot sync")
	fail := func(string) error { return failure }
	if err := makeDir(path, fail); err != nil {
		t.Errorf("an existing directory in a parent that cannot be synced: %v", err)
	}
	if err := makeDir(filepath.Join(path, "d"), fail); !errors.Is(err, failure) {
		t.Errorf("a new directory in a parent that cannot be synced: %v", err)
	}
	if err := makeDir(filepath.Join(path, "e"), func(string) error { return os.ErrPermission }); err != nil {
		t.Errorf("a new directory in a parent that cannot be read: %v", err)
	}
}

func TestMakeDirRefusesAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "below")} {
		if err := MakeDir(path); err == nil {
			t.Errorf("%s is taken for a directory", path)
		}
	}
}

// The path is longer than the 260 characters that Windows allows by default.
func TestReplaceFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("a", 150), strings.Repeat("b", 150))
	if err := MakeDir(dir + string(filepath.Separator)); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "file")
	for _, content := range []string{"the first", "second"} {
		if err := ReplaceFile(path, []byte(content)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != content {
			t.Errorf("%q, %v; want %q", got, err, content)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("the directory holds %v: %v", entries, err)
	}
}

// The log renames and removes files that are open, and takes their names again.
func TestOpenFilesLoseTheirNames(t *testing.T) {
	path := t.TempDir()
	leftover := filepath.Join(path, removedPrefix+"crash")
	if err := os.WriteFile(leftover, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := open(t, path)
	old, err := d.Create("a")
	if err != nil {
		t.Fatal(err)
	}
	_, err = old.WriteAt([]byte("old"), 0)
	if err := errors.Join(err, d.Rename("a", "b"), d.Remove("b"), d.Sync()); err != nil {
		t.Fatal(err)
	}
	if names, err := d.Names(); err != nil || len(names) != 0 {
		t.Errorf("names %q: %v", names, err)
	}
	again, err := d.Create("b")
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 3)
	if _, err := old.ReadAt(got, 0); err != nil || string(got) != "old" {
		t.Errorf("the removed file holds %q: %v", got, err)
	}
	if err := errors.Join(old.Close(), again.Close()); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(path); err != nil || len(entries) != 2 {
		t.Errorf("the directory holds %v, want the lock and b: %v", entries, err)
	}
}
