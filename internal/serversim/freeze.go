package serversim

import (
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// Exact reports whether the Go runtime is patched, so that runs repeat exactly.
const Exact = kernel.Exact

// execution is the state of a process that the operating system controls.
type execution struct {
	goroutines kernel.Process

	mu      sync.Mutex
	freezes int // in effect
	killed  bool
	// pausedUntil is when the latest pause of a goroutine ends, or the latest freeze has ended.
	pausedUntil time.Time
}

// change calls f under the lock, and then stops or resumes the goroutines. Those of a killed process must run, to exit.
func (e *execution) change(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
	e.goroutines.SetFrozen(e.freezes > 0 && !e.killed)
}

// freeze stops the goroutines and timers of the process, until thaw is called.
func (e *execution) freeze() (thaw func()) {
	e.change(func() { e.freezes++ })
	return func() {
		e.notePause(0)
		e.change(func() { e.freezes-- })
	}
}

func (e *execution) kill() { e.change(func() { e.killed = true }) }

func (e *execution) frozen() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.freezes > 0
}

// PausedWithin reports whether any goroutine of the process is kept from running, or has been within the last d.
func (p *Process) PausedWithin(d time.Duration) bool {
	e := &p.execution
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.freezes > 0 || !time.Now().After(e.pausedUntil.Add(d))
}

// Enter makes the calling goroutine, and all that it starts, part of the process, until leave is called.
func (p *Process) Enter() (leave func()) {
	p.world.locked(func() { p.execution.goroutines.SetWallClock(p.world.wallClocks[p.Slot]) })
	p.world.lags.processes.Store(&p.execution.goroutines, p)
	p.execution.goroutines.Enter()
	return (*kernel.Process)(nil).Enter
}

// MoveWallClock moves the wall clock of a node's machine, for its current and later processes.
func (n *Node) MoveWallClock(d time.Duration) {
	w := n.cluster.world
	w.locked(func() {
		w.wallClocks[n.Slot] += d
		for _, m := range append([]*Node{n}, w.cluster.nodes...) { // another replica may have taken the machine over
			if m.Slot == n.Slot && m.process != nil {
				m.process.execution.goroutines.SetWallClock(w.wallClocks[n.Slot])
			}
		}
	})
}
