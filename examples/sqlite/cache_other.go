//go:build !linux

package main

import "os"

// evict does nothing on this system.
func evict(*os.File) error { return nil }
