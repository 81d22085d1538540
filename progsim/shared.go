package progsim

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// All machines share the package variables, and those survive a kill. A semaphore in such a variable loses the tokens of a
// killed process, and a worker that sync.Once has started dies with the first boot. What then hangs is no bug of the
// program, since a real process begins with fresh variables.

// failLiveness reports that the run does not make progress, unless a variable that has outlived a kill may be the cause.
func (w *World) failLiveness(p engine.Property, detail string) {
	cause := w.orphanedChannel()
	if cause == "" {
		w.engine.Fail(p, detail)
		return
	}
	w.giveUp(cause)
}

// giveUp ends the run as inconclusive. Its safety properties still count.
func (w *World) giveUp(cause string) {
	w.checkHistories()
	if w.running() {
		w.inconclusive = cause + "; the channel is probably in a package variable, which survives a kill here"
		w.engine.Logf("the run is inconclusive: %s", w.inconclusive)
		w.engine.End()
	}
}

// orphanedChannel describes a use of a channel that a killed process has left in a bad state, or returns "".
func (w *World) orphanedChannel() string {
	for _, m := range w.which(func(*boot) bool { return true }) {
		for _, g := range m.current.process.Stacks() {
			// Outside its calls, the client typically waits for reports from the machines.
			if g.Orphaned && (m.site != 0 || inCall(g.Stack)) {
				return fmt.Sprintf("%s waits in %s for a channel that a killed process has used", m.name, innermost(g.Stack))
			}
		}
		if stack := m.current.process.LostSend(); stack != nil {
			return fmt.Sprintf("%s has sent a value to a killed process in %s", m.name, callSite(stack))
		}
	}
	return ""
}

// sharedGoroutine describes the goroutines that remain after a shutdown, if they all serve package variables and a kill
// may have kept their reference count from falling to zero. Otherwise it returns "".
func (w *World) sharedGoroutine(machines []*machine) (cause string) {
	for _, m := range machines {
		if m.current == nil {
			continue
		}
		for _, g := range m.current.process.Stacks() {
			if frames(g.Stack) == "" {
				continue
			} else if (!g.Global && !g.Orphaned) || w.crashes == 0 {
				return ""
			}
			cause = fmt.Sprintf("after the shutdown, %s waits in %s for a channel that killed processes have shared", m.name, innermost(g.Stack))
		}
	}
	return cause
}

// innermost names the program's innermost function in a stack from runtime.Stack.
func innermost(stack string) string {
	first, _, _ := strings.Cut(frames(stack), "\n")
	return strings.TrimSpace(first)
}
