//go:build !linux

package osfs

// removeGradually removes a file at once. Only Linux can tell whether another process still reads it.
func (d *Dir) removeGradually(name string) error { return d.removeAt(name) }
