//go:build !windows

package osfs

import "os"

// These functions have the semantics of POSIX, which system_windows.go imitates.

func openDir(path string) (*os.File, error) { return os.Open(path) }

func syncDir(d *os.File) error { return d.Sync() }

func rename(from, to string) error { return os.Rename(from, to) }
