package runner

import (
	"bytes"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// residentBytes returns the resident memory of a process, or zero if it has exited.
func residentBytes(pid int) int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	var virtual, resident int64
	if _, err := fmt.Sscan(string(text), &virtual, &resident); err != nil {
		return 0
	}
	return resident * int64(os.Getpagesize())
}

// cpuTime returns the CPU time that a process has used, or zero if it has exited.
func cpuTime(pid int) time.Duration {
	const userField, tick = 11, 10 * time.Millisecond
	fields := statFields(fmt.Sprintf("/proc/%d/stat", pid))
	if len(fields) < userField+2 {
		return 0
	}
	var user, system time.Duration
	if _, err := fmt.Sscan(fields[userField]+" "+fields[userField+1], &user, &system); err != nil {
		return 0
	}
	return (user + system) * tick
}

// isAsleep reports whether all threads of a process wait for an event or a timer. One that is stopped, or that waits for a
// core or for the disk, is not asleep.
func isAsleep(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, thread := range threads {
		if fields := statFields(thread); len(fields) > 0 && fields[0] != "S" {
			return false
		}
	}
	return true
}

// statFields returns the fields after the program's name in a stat file of /proc, or none if the thread has exited.
func statFields(name string) []string {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil
	}
	return strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
}

// limitsAddressSpace reports whether this process, and so each worker, runs under ulimit -v.
var limitsAddressSpace = func() bool {
	var limit syscall.Rlimit
	return syscall.Getrlimit(syscall.RLIMIT_AS, &limit) == nil && limit.Cur != math.MaxUint64
}

// diskBytes returns the space that is allocated to the files below dir. It skips those that vanish meanwhile.
func diskBytes(dir string) (total int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			total += 512 * info.Sys().(*syscall.Stat_t).Blocks
		}
		return nil
	})
	return total
}
