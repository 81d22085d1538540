//go:build unix

package powerloss

import "syscall"

// unlinked reports whether the file has no name, not even in the attic.
func (f *File) unlinked() bool {
	info, err := f.real.Stat()
	return err == nil && info.Sys().(*syscall.Stat_t).Nlink == 0
}
