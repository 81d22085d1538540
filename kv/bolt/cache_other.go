//go:build !linux

package bolt

import "os"

// prefetch does nothing on this system.
func prefetch(*os.File, int64, int64) {}

// beginWriteBack does nothing on this system.
func beginWriteBack(*os.File) {}

// evictMetas does nothing on this system.
func evictMetas(string) error { return nil }
