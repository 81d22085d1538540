package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A workloadInspector gives the simulator more insight into a workload than [Workload] does. The built-in kv workload
// implements it, and opaqueWorkload stands in for a user's workload. Every state machine passed to a method was
// created by the workload.
type workloadInspector interface {
	// AllowLarge sets how many bytes the next command of a client may have. Zero asks for a small command.
	AllowLarge(client int, bytes uint64)
	// Returned is called when an operation of a client has ended with a known outcome.
	Returned(client int, op linearizability.OpID, read bool)
	// AppliedFirst is called when m is the first state machine to have applied a command. byLeader is true if a leader
	// proposed the command without a client.
	AppliedFirst(m replica.StateMachine, byLeader bool)
	// CheckApplied is called whenever m has applied a command. It returns an error if the sessions of m are wrong.
	CheckApplied(m replica.StateMachine) error
	// Watch lets the workload's watch client read the changes of m, which has applied all entries up to applied. It
	// returns the operation that this has added an answer to, or -1, and an error if the changes are wrong.
	Watch(m replica.StateMachine, applied core.Index, now uint64) (linearizability.OpID, error)
	// Expires reports whether the workload has keys that expire.
	Expires() bool
	// ForceTTL makes every client write one key that expires after ticks. Zero ends that.
	ForceTTL(ticks uint64)
	// Store returns m as a kv store, or nil if it is not one.
	Store(m replica.StateMachine) *kv.Machine
}

// opaqueWorkload is the workloadInspector of a workload about which the simulator knows nothing.
type opaqueWorkload struct{}

func (opaqueWorkload) AllowLarge(int, uint64)                   {}
func (opaqueWorkload) Returned(int, linearizability.OpID, bool) {}
func (opaqueWorkload) AppliedFirst(replica.StateMachine, bool)  {}
func (opaqueWorkload) CheckApplied(replica.StateMachine) error  { return nil }
func (opaqueWorkload) Expires() bool                            { return false }
func (opaqueWorkload) ForceTTL(uint64)                          {}
func (opaqueWorkload) Store(replica.StateMachine) *kv.Machine   { return nil }

func (opaqueWorkload) Watch(replica.StateMachine, core.Index, uint64) (linearizability.OpID, error) {
	return -1, nil
}

// The following checks catch mistakes in the user's workload. These say nothing about the cluster, but most would look
// like a violation if they were not caught here.

// misuse ends the run with the verdict Misuse.
func (w *world) misuse(what check.Property, detail string) { w.fail(Misuse, what, detail) }

// checkWorkload checks that there is a workload, and that it has a model.
func (w *world) checkWorkload() {
	if w.workload == nil {
		w.misuse(propertyWorkload, "Options.Workload returns nil")
		return
	}
	w.model = w.workload.Model()
	if w.model == nil {
		w.misuse(propertyWorkload, fmt.Sprintf("%T.Model returns nil", w.workload))
	}
}

// checkOperation ends the run if o is not a valid operation for this workload.
func (c *client) checkOperation(o *Operation) {
	w := c.w
	what := ""
	switch {
	case o.Once && o.Read:
		what = "sets Once for a read; Once is for commands only, because a read can always be repeated"
	case o.Once && w.sessions == nil:
		what = fmt.Sprintf("sets Once, but %T does not implement sim.Sessions: without it the simulator cannot tell "+
			"a command that was carried out twice from a repeat that had no effect", w.workload)
	case !o.Read && uint64(len(o.Bytes)) > w.scenario.Limits.EntryBytes:
		what = fmt.Sprintf("has %d bytes; an entry has at most %d (limits.entry_bytes)",
			len(o.Bytes), w.scenario.Limits.EntryBytes)
	default:
		return
	}
	w.misuse(propertyOperation, fmt.Sprintf("operation %d of client c%d (%T) %s", w.history.Len(), c.index, c.caller,
		what))
}

// newMachine returns an empty state machine of the build that the host has.
func (h *host) newMachine() replica.StateMachine {
	if h.oldBuild {
		return h.w.upgrades.OldMachine()
	}
	return h.w.workload.Machine()
}
