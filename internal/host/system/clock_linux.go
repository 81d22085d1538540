package system

import (
	"os"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Linux clock IDs. CLOCK_MONOTONIC stops while the machine is suspended; CLOCK_BOOTTIME does not.
const (
	clockMonotonic = 1
	clockBoottime  = 7
)

// suspended returns how long the machine has been suspended since boot.
func suspended() time.Duration {
	// The order matters. In the other order, a preemption between the two reads would look like a suspension, and
	// deliver a tick too early.
	return readClock(clockBoottime) - readClock(clockMonotonic)
}

// SinceBoot returns the time since the machine was booted. It is the same for all processes.
func SinceBoot() time.Duration { return readClock(clockBoottime) }

// BootID identifies this boot and time namespace. Processes with the same BootID share their clocks.
func BootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "" // timestamps will not be compared with those of other processes
	}
	clocks, _ := os.Readlink("/proc/self/ns/time") // older kernels have no time namespaces
	return strings.TrimSpace(string(id)) + " " + clocks
}

func readClock(id uintptr) time.Duration {
	var t syscall.Timespec
	if _, _, e := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&t)), 0); e != 0 {
		panic("system: clock_gettime: " + e.Error())
	}
	return time.Duration(t.Nano())
}
