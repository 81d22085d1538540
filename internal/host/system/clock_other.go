//go:build !linux

package system

import "time"

// suspended cannot be measured on this platform, so lease reads are unsafe on a machine that can be suspended.
func suspended() time.Duration { return 0 }

// SinceBoot is zero on this platform, so recordings have no timestamps.
func SinceBoot() time.Duration { return 0 }

// BootID is empty on this platform.
func BootID() string { return "" }
