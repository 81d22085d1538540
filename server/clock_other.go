//go:build !linux

package server

import "time"

// suspended cannot be measured on this platform, so lease reads are unsafe on a machine that can be suspended.
func suspended() time.Duration { return 0 }

// sinceBoot and bootID serve recordings, which have no timestamps on this platform.
func sinceBoot() time.Duration { return 0 }

func bootID() string { return "" }
