package workload

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Invariants is implemented by a Workload that has invariants of its own. The simulator always checks that the replicas
// agree; an invariant can check anything else about their combined state.
type Invariants interface {
	// Invariants returns the invariants. It is called once for each run.
	Invariants() []Invariant
}

// An Invariant is a condition that must hold throughout a run.
type Invariant struct {
	// Name is reported as the violated property. It must be unique within a workload, and not empty.
	Name string
	// Check returns an error if the invariant is violated. It is called after each event in which a state machine
	// applied commands or was restored, or a replica started, stopped or changed its role, and once at the end of the
	// run. Its result must depend only on v. It must not modify v, which is valid only during the call.
	Check func(v *View) error
}

// A View is the state of a cluster between two events.
type View struct {
	Nanos uint64 // virtual time
	// End is true in the last check, when the faults are healed and every replica that can reach the leader has caught
	// up.
	End bool
	// Replicas holds all replicas that exist or have existed, in order of ID.
	Replicas []Observed
}

// Observed is the state of one replica in a View.
type Observed struct {
	ID   core.ReplicaID
	Up   bool // its process is running
	Role core.Role
	Term core.Term
	// Applied is the index of the last entry reflected in Machine, which is the value that Workload.Machine returned.
	// Both are zero while the replica is down.
	Applied core.Index
	Machine replica.StateMachine
}
