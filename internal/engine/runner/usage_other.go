//go:build !linux

package runner

import "time"

// Memory, disk space and CPU time are measured only on Linux. Elsewhere, all of a worker's time counts as sleep.

func isAsleep(int) bool { return true }

func cpuTime(int) time.Duration { return 0 }

func residentBytes(int) int64 { return 0 }

func diskBytes(string) int64 { return 0 }

func limitsAddressSpace() bool { return false }
