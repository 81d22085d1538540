//go:build !unix && !windows

package main

import "os"

// contain returns a function that kills p. Its descendants are unknown here, so running reports none.
func contain(p *os.Process) (kill func(), running func() bool) {
	return func() { _ = p.Kill() }, func() bool { return false }
}
