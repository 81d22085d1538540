package workload

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Invariants is a Workload that makes demands on its replicas together, in addition to
// what every state machine has to ensure: that the replicas agree.
type Invariants interface {
	// Invariants returns the invariants. It is called once for each run.
	Invariants() []Invariant
}

// Invariant is something that must hold at any moment of a run.
type Invariant struct {
	// Name is the name of a violation. It is unique within a workload.
	Name string
	// Check returns what is wrong, or nil. It is called after each event in which a state
	// machine applied commands or was restored, or a replica started, went down or
	// changed its role, and once at the end. Its result must depend on v alone, and it
	// must not change anything in v. v is valid only during the call.
	Check func(v *View) error
}

// View is a cluster between two events.
type View struct {
	Nanos uint64 // virtual time
	// End reports whether the run is over: the faults are healed, and every replica that
	// could hear the leader has its state.
	End bool
	// Replicas are all replicas that exist or have existed, by id, from 1 on.
	Replicas []Observed
}

// Observed is one replica in a View.
type Observed struct {
	ID   core.ReplicaID
	Up   bool // its process runs
	Role core.Role
	Term core.Term
	// Applied is the index of the last entry that is part of the state of Machine, which
	// is the state machine as Workload.Machine made it. They are zero and nil while the
	// replica is down.
	Applied core.Index
	Machine replica.StateMachine
}
