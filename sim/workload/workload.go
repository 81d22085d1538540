package workload

import (
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// Workload is a state machine and what clients do with it. Each run has its own, so it
// may keep state, which must follow from the scenario and the choices it makes.
type Workload interface {
	// Machine returns a new state machine, as it is before the first command. Each start
	// of a replica needs one.
	Machine() replica.StateMachine
	// Caller returns client n, from 0, which makes its choices with c.
	Caller(n int, c *Choices) Caller
	// Model returns what clients may rely on.
	Model() linearizability.Model
}

// Caller decides what one client asks for. It has one operation under way at a time.
type Caller interface {
	// Next appends the next operation to dst. When the simulator needs a command, to see
	// whether a cluster has recovered, it calls Next until it gets one, and never sends the
	// reads that it got before. So serial numbers may have gaps.
	Next(dst []byte) Operation
}

// CallerFunc is a function that is a Caller. It keeps its state in its closure.
type CallerFunc func(dst []byte) Operation

// Next implements Caller.
func (f CallerFunc) Next(dst []byte) Operation { return f(dst) }

// Listener is a Caller that wants to know how its operations end.
type Listener interface {
	// Done is called when an operation ends. Done(nil) means that it was not carried out, or
	// that the client will never know; what Done returns is then not used. Otherwise it
	// returns whether the outcome is known, because a reply may say that it is not. reply is
	// valid only during the call.
	Done(reply []byte) bool
}

// Operation is what a client asks for.
type Operation struct {
	// Bytes are a command for StateMachine.Apply or, with Read, a query for
	// StateMachine.Query.
	Bytes []byte
	Read  bool
	// Once says that the state machine carries the command out at most once, however
	// often it gets into the log, so that it is safe to repeat. Only commands of a
	// Workload that has Sessions may set it; anything else is Misuse.
	Once bool
}

// Sessions is a Workload whose state machine carries out a command at most
// once, however often it gets into the log.
type Sessions interface {
	// Repeated reports whether the last command that m applied had no effect, because it
	// took effect before or can no longer do so.
	Repeated(m replica.StateMachine) bool
}

// Revisions is a Workload with Sessions whose state machine counts its changes, so that a
// repeat that changes something is found when it is applied.
type Revisions interface {
	// Revision returns how many commands have changed m.
	Revision(m replica.StateMachine) uint64
}

// Choices makes the decisions of one client. All are on the tape, and 0 is always the
// harmless choice.
type Choices plan.Chooser

// Choose returns one of 0 to n-1; n is from 1 to 256.
func (c *Choices) Choose(n int) int {
	source, stream := (*plan.Chooser)(c).Stream()
	return source.Choose(stream, n)
}

// Chance returns true num times out of den.
func (c *Choices) Chance(num, den uint32) bool {
	source, stream := (*plan.Chooser)(c).Stream()
	return source.Chance(stream, num, den)
}
