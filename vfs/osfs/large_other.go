//go:build !linux

package osfs

// removeGradually removes a file at once. Only Linux can tell whether another process still reads it.
func (*Dir) removeGradually(path string) error { return remove(path) }
