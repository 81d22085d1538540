package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// dieWithParent makes the kernel kill a command if kvctl is killed, and so stops renewing its lock.
func dieWithParent(attributes *syscall.SysProcAttr) { attributes.Pdeathsig = syscall.SIGKILL }

// withDescendants returns those of roots that still run, and all their descendants, each once.
func withDescendants(roots []*os.Process) (all []*os.Process) {
	children := map[int][]int{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, name := range files {
		stat, _ := os.ReadFile(name) // the process may have exited
		var pid, parent int
		var state string
		_, err1 := fmt.Sscan(string(stat), &pid)
		_, err2 := fmt.Sscan(string(stat[strings.LastIndexByte(string(stat), ')')+1:]), &state, &parent)
		if err1 == nil && err2 == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	seen := map[int]bool{}
	for queue := roots; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if seen[p.Pid] || p.Signal(syscall.Signal(0)) != nil {
			continue
		}
		seen[p.Pid], all = true, append(all, p)
		for _, pid := range children[p.Pid] {
			if child, err := os.FindProcess(pid); err == nil {
				queue = append(queue, child)
			}
		}
	}
	return all
}
