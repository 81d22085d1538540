//go:build !seaworthy_exact

package kernel

import (
	"os"
	"testing"
	"time"
)

// Exact reports whether the Go runtime is patched. If not, runs do not repeat exactly, and package net is real.
const Exact = false

// state is empty, because only the patched runtime tracks processes.
type state struct{}

var _ = Process{state: state{}}

// Start has no effect. In particular, real sockets are neither refused nor reported.
func Start(Options) {}

// Current returns the process of the calling goroutine, or nil.
func Current() *Process { return nil }

// Enter makes the calling goroutine, and all that it starts, part of p, or of no process if p is nil.
func (p *Process) Enter() {}

// Outside calls f on behalf of the simulation: f belongs to no process, and is not interrupted unless it blocks.
func Outside(f func()) { f() }

// MutexWait returns the longest time for which a goroutine of p has been waiting for a mutex.
func (p *Process) MutexWait() time.Duration { return 0 }

// SetFrozen stops or resumes the goroutines.
func (p *Process) SetFrozen(bool) {}

// SetWallClock puts the process's wall clock ahead of the bubble's.
func (p *Process) SetWallClock(time.Duration) {}

// Kill stops the goroutines permanently, and closes the sockets and files, which releases their locks.
func (p *Process) Kill() {}

// Stacks returns the goroutines of p, or those of no process if p is nil, oldest first and without the caller.
func (p *Process) Stacks() []Goroutine { return nil }

// Unblock helps a goroutine of a killed process that is blocked while another process has waited a second for its mutex.
func Unblock() {}

// Catches reports whether the process has asked signal.Notify for a signal.
func (p *Process) Catches(os.Signal) bool { return false }

// Signal delivers a signal. It has no effect unless the process catches it.
func (p *Process) Signal(os.Signal) {}

// LostSend returns the stack with which the process first sent a value to a killed one, or nil. The channel was in a
// variable that they shared.
func (p *Process) LostSend() []uintptr { return nil }

// Listens reports whether the process has ever opened a socket, or asked for a signal.
func (p *Process) Listens() bool { return false }

// UsesUDP reports whether the process has ever opened a UDP socket.
func (p *Process) UsesUDP() bool { return false }

// Wakeups counts the times at which goroutines of an isolated process have started or woken up.
func (p *Process) Wakeups() int { return 0 }

// Cleanup calls the functions that the process has passed to t.Cleanup, unless they have begun. For a Parent, those
// include the ones from before the simulation.
func (p *Process) Cleanup(*testing.T) {}

// HasCleanups reports whether Cleanup has any function left that the process itself has passed to t.Cleanup.
func (p *Process) HasCleanups() bool { return false }

// InheritDirectory has no effect, because all processes share one working directory.
func (p *Process) InheritDirectory(*Process) {}
