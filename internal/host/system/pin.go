package system

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// A Pin remembers which directory a path has led to. Code that must reach files by path checks it first, so that a changed
// mount or a rename does not make it write into another directory. The zero Pin accepts everything.
type Pin struct {
	path string
	info fs.FileInfo
}

// NewPin pins a directory. The caller keeps a file open in it, so that its identity is not reused. A directory that does
// not exist is not pinned. A simulated System may decide by itself, with a method CheckPin.
func NewPin(path string) Pin { return Pin{path, identify(path)} }

// Check returns an error if the path no longer leads to the directory.
func (p Pin) Check() error {
	if simulated, ok := At(p.path).(interface{ CheckPin(string) error }); ok {
		return simulated.CheckPin(p.path)
	}
	if p.info == nil || os.SameFile(p.info, identify(p.path)) {
		return nil
	}
	return fmt.Errorf("%s is no longer the directory that this replica has opened; undo the change of its mount or name", p.path)
}

// SameDir reports whether two paths lead to the same directory.
func SameDir(a, b string) bool {
	return filepath.Clean(a) == filepath.Clean(b) || os.SameFile(identify(a), identify(b))
}

// identify returns the argument of os.SameFile for a path, or nil.
func identify(path string) fs.FileInfo {
	sys, ok := At(path).(interface {
		stat(string) (fs.FileInfo, error)
	})
	if !ok {
		return nil
	}
	info, _ := sys.stat(path)
	return info
}

func (OS) stat(path string) (fs.FileInfo, error) { return os.Stat(path) }
