//go:build !unix && !windows

package main

import "os"

// contain returns a function that kills p. Its descendants are unknown here.
func contain(p *os.Process) (kill func()) { return func() { _ = p.Kill() } }
