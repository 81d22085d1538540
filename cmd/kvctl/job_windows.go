package main

import (
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/windows"
)

// contain puts a process into a job object, which its later descendants join, and returns a function that kills them
// all. They are also killed when kvctl exits. If there can be no job object, the function kills only p. running
// reports whether the job has a process left.
func contain(p *os.Process) (kill func(), running func() bool) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return func() { _ = p.Kill() }, func() bool { return false }
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, _ = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	_ = p.WithHandle(func(process uintptr) { _ = windows.AssignProcessToJobObject(job, windows.Handle(process)) })
	return func() {
		_ = windows.TerminateJobObject(job, 1)
		_ = windows.CloseHandle(job)
		_ = p.Kill() // it has usually exited
	}, func() bool { return activeProcesses(job) > 0 }
}

// activeProcesses returns the number of processes in a job, or zero if that is unknown.
func activeProcesses(job windows.Handle) uint32 {
	var info struct { // JOBOBJECT_BASIC_ACCOUNTING_INFORMATION
		Times                                 [4]int64
		PageFaults, Total, Active, Terminated uint32
	}
	var pinned runtime.Pinner // the call takes the address as a number
	pinned.Pin(&info)
	defer pinned.Unpin()
	_ = windows.QueryInformationJobObject(job, windows.JobObjectBasicAccountingInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)), nil)
	return info.Active
}
