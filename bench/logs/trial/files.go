package trial

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// files are those in a directory and below it, by their paths in it.
type files map[string]file

// file is a file whose trailing zeros are omitted from data.
type file struct {
	data []byte
	size int
}

func readFiles(dir string) (files, error) {
	all := files{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		all[name] = trimmed(data)
		return err
	})
	return all, err
}

func trimmed(data []byte) file {
	size := len(data)
	for len(data) > 0 && data[len(data)-1] == 0 {
		data = data[:len(data)-1]
	}
	return file{data, size}
}

// write makes dir a directory with these files and no others.
func (all files) write(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	for name, f := range all {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.data, 0o600); err != nil {
			return err
		}
		if f.size > len(f.data) {
			if err := os.Truncate(path, int64(f.size)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (all files) names() []string { return slices.Sorted(maps.Keys(all)) }

// with returns the files with another one in place of that of this name.
func (all files) with(name string, f file) files {
	all = maps.Clone(all)
	all[name] = f
	return all
}

// part returns the bytes from one offset to another; after the end there are zeros.
func (f file) part(from, to int) []byte {
	b := make([]byte, to-from)
	if from < len(f.data) {
		copy(b, f.data[from:])
	}
	return b
}
