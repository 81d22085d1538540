package system

import (
	"errors"
	"syscall"
)

// OutOfDescriptors reports whether err means that the process or the system has too many open files.
func OutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
