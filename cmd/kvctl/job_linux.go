package main

import "syscall"

// dieWithParent makes the kernel kill a command if kvctl is killed, and so stops renewing its lock.
func dieWithParent(attributes *syscall.SysProcAttr) { attributes.Pdeathsig = syscall.SIGKILL }
