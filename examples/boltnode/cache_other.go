//go:build !linux

package main

// reload does nothing on this system.
func reload(string) error { return nil }
