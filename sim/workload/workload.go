package workload

import (
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A Workload is a state machine together with its clients and its model. Each run gets its own Workload, which may
// therefore keep state. That state must depend only on the scenario and on decisions taken from [Choices].
type Workload interface {
	// Machine returns a new, empty state machine. It is called for each start of a replica.
	Machine() replica.StateMachine
	// Caller returns the generator of operations for client n, counting from 0. The Caller must take all its random
	// decisions from c.
	Caller(n int, c *Choices) Caller
	// Model returns the sequential specification against which the clients' history is checked.
	Model() linearizability.Model
}

// A Caller generates the operations of one client, which has one operation in flight at a time.
type Caller interface {
	// Next returns the next operation, whose Bytes it may append to dst.
	//
	// To test whether a cluster has recovered, the simulator needs a command. It then calls Next until it gets one, and
	// discards the reads returned before, so serial numbers that Next assigns may have gaps.
	Next(dst []byte) Operation
}

// CallerFunc adapts a function to the Caller interface. The function can keep state in its closure.
type CallerFunc func(dst []byte) Operation

// Next implements Caller.
func (f CallerFunc) Next(dst []byte) Operation { return f(dst) }

// A Listener is a Caller that is notified of the outcome of its operations.
type Listener interface {
	// Done is called when an operation ends. It may retain reply. Done returns whether the outcome is
	// known, which it is unless the reply itself says otherwise.
	//
	// A nil reply means that the operation was not executed or that the client will never know. The result of Done is
	// then ignored.
	Done(reply []byte) bool
}

// An Operation is one request of a client.
type Operation struct {
	// Bytes is a command for StateMachine.Apply or, if Read is set, a query for StateMachine.Query.
	Bytes []byte
	Read  bool
	// Once declares that the state machine executes the command at most once, however often it is in the log, so that
	// the client can retry it safely. It is allowed only for commands of a Workload that implements [Sessions]; any
	// other use gives the verdict Misuse.
	Once bool
}

// Sessions is implemented by a Workload whose state machine deduplicates commands: it executes each at most once,
// however often the command is in the log.
type Sessions interface {
	// Repeated reports whether the last command that m applied was skipped, because it had already taken effect or no
	// longer can.
	Repeated(m replica.StateMachine) bool
}

// Revisions may be implemented by a Workload with [Sessions] whose state machine counts its changes. The simulator then
// detects a duplicate that changes the state at the moment it is applied.
type Revisions interface {
	// Revision returns the number of commands that have changed m.
	Revision(m replica.StateMachine) uint64
}

// Choices makes the random decisions of one client, so that they follow from the seed and can be replayed. Shrinking a
// failure drives decisions towards 0 and false, so let those mean the simplest case.
type Choices plan.Chooser

// Choose returns a value from 0 to n-1. It panics unless n is from 1 to 256.
func (c *Choices) Choose(n int) int {
	source, stream := (*plan.Chooser)(c).Stream()
	return source.Choose(stream, n)
}

// Chance returns true with probability num/den. It panics if den is 0.
func (c *Choices) Chance(num, den uint32) bool {
	source, stream := (*plan.Chooser)(c).Stream()
	return source.Chance(stream, num, den)
}
