//go:build unix && !linux

package main

import (
	"os"
	"syscall"
)

// dieWithParent does nothing: here a command outlives a killed kvctl.
func dieWithParent(*syscall.SysProcAttr) {}

// withDescendants cannot find descendants here, and returns only the command.
func withDescendants(roots []*os.Process) []*os.Process { return roots[:1] }
