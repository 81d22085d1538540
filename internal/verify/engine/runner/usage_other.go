//go:build !linux

package runner

// Memory and disk space are measured only on Linux.

func residentBytes(int) int64 { return 0 }

func diskBytes(string) int64 { return 0 }
