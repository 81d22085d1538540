//go:build unix && !linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

func ownExecutable() (string, error) { return os.Executable() }

// dieWithParent does nothing: here a command outlives a killed guard.
func dieWithParent(*syscall.SysProcAttr) {}

// adoptOrphans reports false: here a process that loses its parent is known only by its process group.
func adoptOrphans() bool { return false }

func ownChildren() []int { return nil }

// childrenByParent lists all processes.
func childrenByParent() map[int][]int {
	children := map[int][]int{}
	text, _ := exec.Command("/bin/ps", "-A", "-o", "pid=", "-o", "ppid=").Output() // without it, only the group is known
	for line := range strings.Lines(string(text)) {
		var pid, parent int
		if _, err := fmt.Sscan(line, &pid, &parent); err == nil {
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}
