//go:build unix && !linux

package unlinked

import (
	"os"
	"syscall"
)

func hasNoLinks(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Nlink == 0
}
