//go:build !unix && !windows

package osfs

import "os"

// takeLock does nothing on this platform. The operator must ensure that only one process uses the directory.
func takeLock(*os.File) error { return nil }

func shareLock(*os.File) error { return nil }

func releaseLock(*os.File) {}

func isFull(error) bool { return false }

func openFile(path string, flags int) (*os.File, error) { return os.OpenFile(path, flags, 0o600) }

func remove(path string) error { return os.Remove(path) }
