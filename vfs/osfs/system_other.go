//go:build !unix && !windows

package osfs

import "os"

// takeLock does nothing on this platform. The operator must ensure that only one process uses the directory.
func takeLock(*os.File) error { return nil }

func shareLock(*os.File) error { return nil }

func isFull(error) bool { return false }
