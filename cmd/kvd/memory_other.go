//go:build !linux

package main

// processLimit returns zero, for no limit.
func processLimit() uint64 { return 0 }
