//go:build seaworthy_exact

package main

import _ "unsafe" // for linkname

// startingStackSize is the size of a new goroutine's stack. A run starts many short-lived goroutines, and growing their
// stacks from 2 KiB would take a twentieth of its time. The runtime has no setting for this.
//
//go:linkname startingStackSize runtime.startingStackSize
var startingStackSize uint32

func init() { startingStackSize = 16 << 10 }
