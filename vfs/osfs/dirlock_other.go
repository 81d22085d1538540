//go:build !linux

package osfs

import "os"

// lockDir does nothing. Only Linux has a lock on directories that cannot collide with the program's own flock(2).
func lockDir(*os.File, bool) error { return nil }

func unlockDir(*os.File) {}
