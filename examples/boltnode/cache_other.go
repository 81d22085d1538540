//go:build !linux

package main

// evictMetas does nothing on this system.
func evictMetas(string) error { return nil }
