package serversim

import (
	"fmt"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// The product heals itself, which hides its own mistakes from clients: a replica that ruins its log gets it back from the
// leader. So each repair or fallback needs a cause that the simulation has injected.

// A cause is a kind of fault that a process may have met.
type cause struct {
	absence string
	met     func(*Process) bool
}

var (
	damagedFiles = cause{"nothing has damaged its files", func(p *Process) bool { return p.disk.Damaged() }}
	failedIO     = cause{"none of its file operations has failed", func(p *Process) bool { return p.System.Faulted() }}
	disturbance  = cause{"nothing has disturbed the cluster", func(p *Process) bool { return !p.world.undisturbed() }}
)

// repairs lists the log messages that report a repair or a fallback.
var repairs = []struct {
	message string
	cause   cause
}{
	{"the journal is damaged", damagedFiles},
	{"the journal cannot be written", failedIO},
	{"the disk is full", failedIO},
	{"the disk is too full", failedIO},
	{"too many open files; the log waits", failedIO},
	{"cannot write the identity file", failedIO},
	{"cannot read the entries that a follower needs", failedIO},
	{"peer connection closed", disturbance},
	{"cannot reach a", disturbance},
}

// checkCause reports a violation if a line of the process's log reports a repair that has no cause.
func (p *Process) checkCause(line string) {
	if strings.Contains(line, "has not been compacted") { // load alone can outrun the compaction of a small journal
		return
	}

	_, message, _ := strings.Cut(line, ` msg="`)
	if strings.HasPrefix(message, "disk stalled") { // load alone can do that to a slow disk with small segments
		p.world.disturbed.Store(true)
	}
	for _, r := range repairs {
		if strings.HasPrefix(message, r.message) && !r.cause.met(p) && p.terminated.Err() == nil {
			p.world.Fail(plan.CausedRepairs, fmt.Sprintf("%v logs %s, although %s", p, line, r.cause.absence))
		}
	}
}

// foundingTime is how long after the founding its redundant connections may still be closed.
const foundingTime = time.Second

// undisturbed reports whether the clients run, and only harmless steps have begun. It is false for a user's workload,
// whose state machine may be slow or fail by itself, and for large values, which can congest a link or a disk.
func (w *World) undisturbed() bool {
	_, own := w.workload.(Store)
	return w.established.Load() && !w.disturbed.Load() && !w.Plan.Large && (own || w.Plan.Groups > 0)
}
