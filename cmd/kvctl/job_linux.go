package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownExecutable names this program, even if its file has been replaced. The guard's process name is then "exe", so
// that it survives "killall -9 kvctl".
func ownExecutable() (string, error) { return "/proc/self/exe", nil }

// dieWithParent makes the kernel kill a command if its guard is killed.
func dieWithParent(attributes *syscall.SysProcAttr) { attributes.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes this process the parent of each descendant that loses its own, and reports whether it could.
func adoptOrphans() bool { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil }

// childrenByParent lists all processes.
func childrenByParent() map[int][]int {
	children := map[int][]int{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // the process may have exited
		if fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]); len(fields) > 1 {
			parent, _ := strconv.Atoi(string(fields[1]))
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}

// ownChildren lists the children of this process, if the kernel can. That is fast enough to catch a process that keeps
// forking and exiting.
func ownChildren() (children []int) {
	files, _ := filepath.Glob("/proc/self/task/*/children") // the pattern is valid
	for _, name := range files {
		text, _ := os.ReadFile(name) // the thread may have exited
		for field := range strings.FieldsSeq(string(text)) {
			if pid, err := strconv.Atoi(field); err == nil {
				children = append(children, pid)
			}
		}
	}
	return children
}
