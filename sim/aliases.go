package sim

import (
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// A Scenario describes the cluster, the traffic and the faults of a run. See [scenario.Scenario].
type Scenario = scenario.Scenario

// A Step is one action in the fixed schedule of a [Scenario]. See [scenario.Step].
type Step = scenario.Step

// Plain returns a three-replica scenario without faults. See [scenario.Plain].
func Plain() Scenario { return scenario.Plain() }

// ParseScenario parses a scenario in JSON. See [scenario.ParseScenario].
func ParseScenario(text []byte) (*Scenario, error) { return scenario.ParseScenario(text) }

// A Workload is your state machine together with its clients and its model. It has three methods:
//
//	Machine() replica.StateMachine   // a new, empty state machine, for each start of a replica
//	Caller(n int, c *Choices) Caller // the generator of client n's operations
//	Model() linearizability.Model    // the specification that the clients' history must meet
//
// Each run gets its own Workload, whose state must depend only on the scenario and on [Choices]. It may also implement
// [Sessions], [Revisions], [Invariants], [Upgrades] and [workload.Disks]. Package [workload] has the full contracts.
type Workload = workload.Workload

// A Caller generates the operations of one client, one at a time, and takes all its random decisions from [Choices]:
//
//	Next(dst []byte) Operation // the next operation, whose Bytes it may append to dst
//
// It may also implement [Listener]. See [workload.Caller].
type Caller = workload.Caller

// CallerFunc makes a [Caller] of a func(dst []byte) Operation, which can keep the client's state in its closure.
type CallerFunc = workload.CallerFunc

// A Listener is a [Caller] that is told when each of its operations ends:
//
//	Done(reply []byte) bool // reports whether the reply makes the outcome known
//
// reply is nil if the client got none. See [workload.Listener].
type Listener = workload.Listener

// An Operation is one request of a client. Bytes is a command or, if Read is set, a query. Once declares that the state
// machine deduplicates the command, and requires [Sessions]. See [workload.Operation].
type Operation = workload.Operation

// Sessions is implemented by a [Workload] whose state machine executes a command at most once, however often it is
// retried:
//
//	Repeated(m replica.StateMachine) bool // reports whether m has skipped its last command
//
// See [workload.Sessions].
type Sessions = workload.Sessions

// Revisions may be implemented by a [Workload] with [Sessions], so that the simulator notices at once if a duplicate
// changes the state:
//
//	Revision(m replica.StateMachine) uint64 // the number of commands that have changed m
type Revisions = workload.Revisions

// Upgrades is implemented by a [Workload] whose state machine has two builds, to simulate rolling upgrades and rollbacks:
//
//	OldMachine() replica.StateMachine // a new, empty state machine of the old build
//
// See [workload.Upgrades].
type Upgrades = workload.Upgrades

// Choices makes a client's random decisions, so that they follow from the seed. Choose(n) returns a value from 0 to n-1,
// for n up to 256, and Chance(num, den) returns true with that probability. See [workload.Choices].
type Choices = workload.Choices

// Invariants is implemented by a [Workload] that checks conditions of its own across the replicas:
//
//	Invariants() []Invariant // called once for each run
type Invariants = workload.Invariants

// An Invariant has a Name, and a function Check(*View) error that runs whenever a state machine or a role has changed.
// See [workload.Invariant].
type Invariant = workload.Invariant

// A View is the state of a cluster between two events, with each replica's role, applied index and state machine.
// See [workload.View].
type View = workload.View

// A Property is something that every run must satisfy. [Failure] has the Name and the Meaning of the one that was violated.
type Property = check.Property

// Marks counts how often a run has reached each coverage mark, which is a situation that testing should reach. It encodes as a
// JSON object with the marks' names, which simrun marks explains.
type Marks = check.Marks

// A Source makes every random decision of a run. netsim.Seeded returns one for a seed.
type Source = choice.Source

// A Tape is the recorded sequence of a run's decisions. Len and At read it, and [Result.Directed] turns it into a
// scenario that replays the run.
type Tape = choice.Tape

// A Drift is the first decision of a replay that does not match the tape. It means that the code has changed since the
// tape was recorded.
type Drift = choice.Drift
