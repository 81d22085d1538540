package kvload

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// This file has the methods through which package sim inspects and steers the workload, except for Watch.

// AllowLarge sets how many bytes the next command of a client may have. Zero asks for a small command.
func (w *Workload) AllowLarge(client int, bytes uint64) {
	w.callers[client].edge.wide = bytes >= kv.CommandBytesMax
}

// Returned counts the coverage marks of an operation that has ended with a known outcome.
func (w *Workload) Returned(client int, op linearizability.OpID, read bool) {
	k := w.callers[client]
	if read && k.reply.Deadline == w.run.History.Op(op).Point.Time+1 { // the key expires with the next tick
		w.run.Marks[check.MarkReadAtDeadline]++
	}
	k.noteBucket()
}

// AppliedFirst counts the coverage marks of a command that m is the first to have applied. byLeader is true if a leader
// proposed the command without a client.
func (w *Workload) AppliedFirst(m replica.StateMachine, byLeader bool) {
	events := w.Store(m).Events()
	if events&kv.EventKeyExpired != 0 {
		w.run.Marks[check.MarkKeyExpired]++
		if byLeader {
			w.run.Marks[check.MarkTimeEntry]++
		}
	}
	if events&kv.EventDeadlineChanged != 0 {
		w.run.Marks[check.MarkDeadlineChanged]++
	}
}

// CheckApplied must be called whenever m has applied a command. It returns an error if a store's sessions have
// diverged from the model.
func (w *Workload) CheckApplied(m replica.StateMachine) error {
	if w.Store(m).Events()&(kv.EventTxnConflict|kv.EventTxnUndone) != 0 { // one part failed, so none took effect
		w.run.Marks[check.MarkCommandFailed]++
	}
	if w.sessionError != "" {
		return errors.New(w.sessionError)
	}
	return nil
}

// Expires reports true: keys of the store can expire.
func (w *Workload) Expires() bool { return true }

// ForceTTL makes every client write one key that expires after ticks. Zero ends that.
func (w *Workload) ForceTTL(ticks uint64) {
	w.forced = nil
	if ticks != 0 {
		w.forced = &kv.Command{Op: kv.OpPut, Key: w.keys[0], Value: []byte("for a while"), TTL: ticks}
	}
}

// Store returns the store inside a state machine that Machine has created.
func (w *Workload) Store(m replica.StateMachine) *kv.Machine { return m.(machine).Machine }
