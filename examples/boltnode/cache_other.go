//go:build !linux

package main

// evict does nothing on this system.
func evict(string) error { return nil }
