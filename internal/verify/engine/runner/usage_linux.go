package runner

import (
	"bytes"
	"fmt"
	"io/fs"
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
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	const userField, tick = 11, 10 * time.Millisecond // the fields count from the end of the program's name
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < userField+2 {
		return 0
	}
	var user, system time.Duration
	if _, err := fmt.Sscan(fields[userField]+" "+fields[userField+1], &user, &system); err != nil {
		return 0
	}
	return (user + system) * tick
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
