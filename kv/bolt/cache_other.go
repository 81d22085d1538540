//go:build !linux

package bolt

import "os"

// prefetch does nothing on this system.
func prefetch(*os.File, int64, int64) {}

// beginWriteBack does nothing on this system.
func beginWriteBack(*os.File) {}

// evict does nothing on this system.
func evict(string) error { return nil }

// changeStamp returns "" on this system, where there is no eviction to avoid.
func changeStamp(string) string { return "" }
