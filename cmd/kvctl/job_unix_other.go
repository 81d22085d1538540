//go:build unix && !linux

package main

import "syscall"

// dieWithParent does nothing: here a command outlives a killed kvctl.
func dieWithParent(*syscall.SysProcAttr) {}
